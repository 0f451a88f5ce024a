//! One plugin in each language, whose methods fail in the same ways. `ratio` runs a loop in `heavy` that costs three
//! times as much as the one in `light`. The tests refer to lines by the comments that end them.

pub(super) const RUST: &str = r#"use quorate_typed::{Context, Table, plugin};
use std::hint::black_box;

#[inline(never)]
fn heavy() -> u64 {
    (0..black_box(300_000)).fold(1, |sum, step| black_box(sum ^ step))
}

#[inline(never)]
fn light() -> u64 {
    (0..black_box(100_000)).fold(2, |sum, step| black_box(sum ^ step))
}

#[inline(never)]
fn forever() {
    while black_box(true) {}
}

#[inline(never)]
fn explode() {
    assert!(black_box(false), "all is lost");
}

#[inline(never)]
fn deeper(depth: u64) -> u64 {
    let frame = black_box([depth; 8]);
    if black_box(true) { deeper(depth + 1) + frame[0] } else { 0 }
}

struct Faults;

#[plugin]
impl Faults {
    const COUNTERS: Table<String, i64> = Table::new("counters");

    #[command]
    fn ratio(ctx: &mut Context<Self>) {
        Self::COUNTERS.put(ctx, &"tea".to_owned(), &i64::from(heavy() > light()));
    }

    #[command]
    fn spin(ctx: &mut Context<Self>) {
        black_box(Self::COUNTERS.get(ctx, &"tea".to_owned()));
        forever();
    }

    #[scheduled]
    fn expire(_ctx: &mut Context<Self>) {
        explode();
    }

    #[command]
    fn later(ctx: &mut Context<Self>) {
        ctx.schedule("soon", ctx.time(), Self::call().expire());
    }

    #[command]
    fn crash(_ctx: &mut Context<Self>) {
        explode();
    }

    #[command]
    fn recurse(_ctx: &mut Context<Self>) {
        black_box(deeper(0));
    }

    #[command]
    fn hoard(_ctx: &mut Context<Self>) {
        black_box(Vec::<u8>::with_capacity(1 << 30));
    }
}
"#;

pub(super) const C: &str = r#"#include "quorate/quorate.h"
#include <stdlib.h>

#define KEPT __attribute__((noinline))
static volatile int state = 1;
static void *volatile block;

KEPT static void heavy(void) { for (int step = 0; step < 300000; step++) state = state * 3 + 1; }
KEPT static void light(void) { for (int step = 0; step < 100000; step++) state = state * 3 + 1; }
KEPT static void forever(void) { while (state) {} }
KEPT static void explode(void) { if (state) abort(); }
KEPT static int deeper(int depth) {
    volatile int frame[8] = {depth};
    return state ? deeper(depth + 1) + frame[0] : 0;
}

static quorate_answer apply(quorate_position position, quorate_bytes command) {
    (void)position;
    /* The command is `{"method":"NAME"}`, and the third letters of the names differ. */
    switch (command.data[13]) {
    case 't': heavy(); light(); break;
    case 'i': forever(); break;
    case 'c': state = deeper(0); break;
    default:
        if (command.data[11] == 'c') explode();
        block = malloc(1 << 30);
        if (!block) abort();
    }
    return quorate_replyf("null");
}

static quorate_answer query(quorate_bytes request) {
    (void)request;
    return quorate_replyf("null");
}

QUORATE_STORE_MACHINE(apply, query)
"#;

pub(super) const GO: &str = r#"package main

import (
	"time"

	"quorate/typed"
)

var (
	plugin   = typed.NewPlugin()
	counters = typed.NewTable[string, int](plugin, "counters")
	state    = 1
	block    []byte
)

//go:noinline
func heavy() {
	for step := range 300_000 {
		state ^= step
	}
}

//go:noinline
func light() {
	for step := range 100_000 {
		state ^= step
	}
}

//go:noinline
func forever() {
	for state != 0 {
	}
}

//go:noinline
func explode() { panic("all is lost") }

func deeper(depth int) int { return deeper(depth+1) + 1 }

func command(name string, run func(*typed.Context)) {
	typed.NewCommand(plugin, name, "", func(ctx *typed.Context, _ struct{}) (int, error) {
		run(ctx)
		return 0, nil
	})
}

func init() {
	command("ratio", func(ctx *typed.Context) { heavy(); light(); counters.Put(ctx, "tea", 1) })
	command("spin", func(ctx *typed.Context) { counters.Get(ctx, "tea"); forever() })
	command("crash", func(*typed.Context) { explode() })
	command("recurse", func(*typed.Context) { state = deeper(0) })
	command("hoard", func(*typed.Context) { block = make([]byte, 1<<30) })
	command("wait", func(*typed.Context) { time.Sleep(time.Second) })
	command("block", func(*typed.Context) { <-make(chan int) })
}

func main() {}
"#;

pub(super) const TYPESCRIPT: &str = r#"import { z } from "zod";
import { machine, table } from "./quorate/index.ts";

function heavy(sum = 0) {
  for (let step = 0; step < 60_000; step++) sum ^= step;
  return sum;
}

function light(sum = 0) {
  for (let step = 0; step < 20_000; step++) sum ^= step;
  return sum;
}

const forever = (text: string) => {
  const start = text.length;
  while (text.includes("a", start - 1)); // forever
};

function explode() {
  throw new Error("all is lost"); // explode
}

function deeper(depth: number): number {
  return depth < 8_000 ? deeper(depth + 1) + 1 : 0; // deeper
}

export default machine({ tables: { counters: table(z.string(), z.int()) } })
  .scheduled("expire", {}, () => forever("a"))
  .command("later", {}, (ctx) => ctx.schedule("soon", ctx.time, "expire", {}))
  .command("ratio", {}, (ctx) => ctx.db.counters.put("tea", heavy() + light()))
  .command("spin", {}, (ctx) => {
    ctx.db.counters.get("tea");
    forever("tea"); // spin
  })
  .command("crash", {}, () => explode())
  .command("chatter", {}, () => {
    for (let line = 0; line < 100; line++) console.log(line);
    const disposal = Object.assign(new Error(), { name: "SuppressedError", suppressed: new RangeError("inner") });
    throw new Error(`offset ${performance.now() - Date.now()}`, { cause: new AggregateError([disposal]) });
  })
  .command("recurse", {}, () => void deeper(0))
  .command("hoard", {}, () => void new ArrayBuffer(1 << 30)) // hoard
  .command("wait", {}, () => {
    for (const end = Date.now() + 1_000; Date.now() < end; ); // wait
  });
"#;

/// A memory machine, whose compiled code differs from that on a node.
pub(super) const JAVASCRIPT: &str = r#"import { memoryMachine } from "./quorate/memory.js";

export const { machine, snapshot } = memoryMachine({
  apply() {
    let text = "";
    for (;;) text = String(text.length); // forever
  },
  query: () => "",
  save: () => "",
  load() {},
});
"#;

pub(super) const PYTHON: &str = r#"import threading
import time

from quorate.typed import Context, Machine, Table, command


def heavy(total: int = 0) -> int:
    for _ in [1] * 30_000:
        total ^= 1
    return total


def light(total: int = 0) -> int:
    for _ in [1] * 10_000:
        total ^= 1
    return total


def forever(text: str) -> None:
    start = len(text)
    while "a" in text[start - 1 :]: pass  # forever


def explode() -> None:
    raise ValueError("all is lost")  # explode


def deeper(depth: int) -> int:
    return deeper(depth + 1) + 1  # deeper


class Faults(Machine):
    counters = Table[str, int]("counters")

    @command
    def ratio(self, ctx: Context) -> None:
        self.counters.put(ctx, "tea", heavy() + light())

    @command
    def spin(self, ctx: Context) -> None:
        self.counters.get(ctx, "tea")
        forever("tea")  # spin

    @command
    def crash(self, ctx: Context) -> None:
        explode()

    @command
    def recurse(self, ctx: Context) -> None:
        deeper(0)

    @command
    def hoard(self, ctx: Context) -> None:
        bytearray(1 << 30)  # hoard

    @command
    def wait(self, ctx: Context) -> None:
        end = time.time() + 1
        while time.time() < end: time.sleep(0.1)  # wait

    @command
    def block(self, ctx: Context) -> None:
        threading.Event().wait()  # block

    @command
    def leave(self, ctx: Context) -> None:
        raise SystemExit(1)  # leave
"#;
