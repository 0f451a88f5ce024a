import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test, type TestContext } from "node:test";
import type { WebSocketRoute } from "playwright-core";
import { bundle, launch, skip } from "./chromium.js";
import { type Exchange, startMockHttp } from "./mock-http.js";
import type * as script from "./react-page.js";

/** A global variable of the page. */
declare const app: typeof script;

const LIMIT = { skip, timeout: 180_000 };

async function open(t: TestContext, onSocket?: (socket: WebSocketRoute) => void) {
  const node = await startMockHttp(t);
  const page = await (await launch(t)).newPage();
  page.setDefaultTimeout(0);
  const errors: Error[] = [];
  page.on("pageerror", (error) => errors.push(error));
  if (onSocket) await page.routeWebSocket("**/v1/live", onSocket);
  await page.goto(`http://${node.address}`);
  // With a stopped clock, a slow machine cannot cause a second attempt.
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(3_600_000);
  await page.addScriptTag({ content: await bundle("react-page.js") });

  const expected: string[] = [];
  /** Waits for the last of these texts. No other may be rendered meanwhile. */
  async function shown(...texts: string[]): Promise<void> {
    expected.push(...texts);
    await page.getByText(texts.at(-1) ?? "", { exact: true }).waitFor();
  }
  /** Returns the next request, which must have this user's token and these arguments. */
  async function query({ user, id }: script.Props): Promise<Exchange> {
    const stream = await node.next();
    assert.equal(stream.request.headers.authorization, `Bearer ${user}`);
    assert.equal(stream.body, `{"method":"get","args":{"id":"${String(id)}"}}`);
    return stream;
  }
  return {
    page,
    shown,
    query,
    render: async (props: script.Props): Promise<Exchange> => {
      await page.evaluate((props) => app.render(props), props);
      await shown(`${props.user} ${String(props.id)} loading, connecting`);
      return query(props);
    },
    /** Unmounts the components, which must close all streams. */
    finish: async (...streams: Exchange[]): Promise<void> => {
      await page.evaluate(() => app.render());
      await Promise.all(streams.map((stream) => stream.closed));
      assert.deepEqual(await page.evaluate(() => app.rendered), expected);
      assert.deepEqual(errors, []);
    },
  };
}

await test("equal hooks share a query, and show only the answers of their current arguments", LIMIT, async (t) => {
  const { page, shown, render, finish } = await open(t);
  await page.evaluate(() => app.render({ user: "ada" }));
  await shown("ada undefined loading, idle");
  const first = (await render({ user: "ada", id: 1n })).answer('"one"');
  await shown("ada 1 ONE, live");
  first.answer({ rejection: btoa('{"code":"FORBIDDEN"}') });
  await shown("ada 1 RejectionError, live");
  first.answer('"two"');
  await shown("ada 1 TWO, live");

  const unanswered = await render({ user: "ada", id: 2n });
  const again = (await render({ user: "ada", id: 1n })).answer('"three"');
  await shown("ada 1 THREE, live");
  const last = (await render({ user: "bob", id: 1n })).answer('"four"');
  await shown("bob 1 FOUR, live");
  await finish(first, unanswered, again, last);
});

await test("useLive shows each obstacle, and recovers", LIMIT, async (t) => {
  const { page, shown, query, render, finish } = await open(t);
  const props = { user: "ada", id: 1n } as const;
  /** Skips the backoff. */
  const retry = async (ms: number) => page.clock.runFor(ms).then(() => query(props));
  await page.evaluate(() => app.render({ user: "ada", id: NaN as never }));
  await shown("ada NaN INVALID_ARGUMENT, idle");
  (await render(props)).refuse("QUOTA_EXCEEDED");
  await shown("ada 1 QUOTA_EXCEEDED, connecting");
  let stream = (await retry(500)).answer('"one"');
  await shown("ada 1 ONE, live");
  for (const reason of ["PAUSED", "PERMISSION_DENIED", "GROUP_NOT_FOUND"]) {
    stream.end("GROUP_NOT_READY");
    await shown("ada 1 ONE, reconnecting");
    (await retry(500)).refuse(reason);
    await shown(`ada 1 ${reason}, reconnecting`);
    stream = (await retry(500)).answer('"one"');
    await shown("ada 1 ONE, live");
  }
  stream.answer("7");
  await shown("ada 1 DecodeError, reconnecting");
  stream = (await retry(5_000)).answer('"two"');
  await shown("ada 1 TWO, live");
  await finish(stream);
});

await test("an optimistic update shows until an answer includes it, or its command fails", LIMIT, async (t) => {
  const { page, shown, query, render, finish } = await open(t);
  const props = { user: "ada", id: 1n } as const;
  const first = (await render(props)).answer('"a"');
  await shown("ada 1 A, live");

  await page.evaluate(() => app.commands.append("b"));
  await shown("ada 1 AB, live, pending");
  await page.evaluate(() => app.commands.settle(new Error("refused")));
  await shown("ada 1 A, live, pending", "ada 1 A, live, refused");

  await page.evaluate(() => app.commands.append("c"));
  await shown("ada 1 AC, live, pending");
  first.answer('"ac"');
  await page.evaluate(() => app.commands.settle());
  await shown("ada 1 AC, live");
  const second = await query(props);
  await page.clock.runFor(2_000);
  await shown("ada 1 AC, reconnecting");
  second.answer('"acd"');
  await shown("ada 1 ACD, live");
  await finish(first, second);
});

await test("commands without a pause do not hide other people's changes", LIMIT, async (t) => {
  const { page, shown, query, render, finish } = await open(t);
  const props = { user: "ada", id: 1n } as const;
  const first = (await render(props)).answer('"a"');
  await shown("ada 1 A, live");
  await page.evaluate(() => app.commands.append("b"));
  await shown("ada 1 AB, live, pending");
  await page.evaluate(() => app.commands.settle());
  await shown("ada 1 AB, live");
  const second = await query(props);
  await page.evaluate(() => app.commands.append("c"));
  await shown("ada 1 ABC, live, pending");
  await page.clock.runFor(500);
  second.answer('"xab"');
  await shown("ada 1 XABC, live, pending");
  await finish(first, second);
});

await test("an answer that may include a later command is held back, but not forever", LIMIT, async (t) => {
  const { page, shown, query, render, finish } = await open(t);
  const props = { user: "ada", id: 1n } as const;
  async function append(text: string, result: string): Promise<void> {
    await page.evaluate((text) => app.commands.append(text), text);
    await shown(`ada 1 ${result}, live, pending`);
    await page.evaluate(() => app.commands.settle());
    await shown(`ada 1 ${result}, live`);
  }
  const first = (await render(props)).answer('"a"');
  await shown("ada 1 A, live");
  await append("b", "AB");
  const second = await query(props);
  await append("c", "ABC");
  second.answer('"abc"');

  const third = await query(props);
  await page.evaluate(() => app.commands.append("d"));
  await shown("ada 1 ABCD, live, pending");
  third.answer('"abc"').end("GROUP_NOT_READY");
  await shown("ada 1 ABCD, reconnecting, pending");
  await page.clock.runFor(500);
  const fourth = (await query(props)).answer('"xabc"');
  await shown("ada 1 ABCD, live, pending");
  // The query restarts although a command is pending.
  const fifth = (await query(props)).answer('"xabc"');
  await shown("ada 1 XABCD, live, pending");
  await finish(first, second, fourth, fifth);
});

await test("the runs of a command take turns, also after a failure", LIMIT, async (t) => {
  const { page, shown, query, render, finish } = await open(t);
  const props = { user: "ada", id: 1n } as const;
  const first = (await render(props)).answer('"a"');
  await shown("ada 1 A, live");
  const started = () => page.evaluate(() => app.commands.started);
  await page.evaluate(() => ["b", "c"].forEach((text) => app.commands.append(text)));
  await shown("ada 1 ABC, live, pending");
  assert.equal(await started(), "b");
  await page.evaluate(() => app.commands.settle(new Error("refused")));
  await shown("ada 1 AC, live, pending");
  assert.equal(await started(), "bc");
  await page.evaluate(() => app.commands.settle());
  await shown("ada 1 AC, live, refused");
  await finish(first, await query(props));
});

await test("a first answer may outlast the timeout while it arrives", LIMIT, async (t) => {
  const messages = new EventEmitter();
  const sent: string[] = [];
  const { page, shown, finish } = await open(t, (socket) => {
    socket.send('{"type":"heartbeat","intervalMs":100000}\n');
    socket.onMessage((text) => {
      const { type } = JSON.parse(String(text)) as { type: string };
      sent.push(type);
      messages.emit(type, socket);
    });
  });
  const opened = once(messages, "open");
  await page.evaluate(() => app.render({ user: "ada", id: 1n }));
  await shown("ada 1 loading, connecting");
  const [socket] = (await opened) as [WebSocketRoute];
  for (const character of `{"type":"answer","id":1,"answer":{"outcome":{"reply":"${btoa('"a"')}"}}}`) {
    socket.send(character);
    await page.clock.runFor(20_000);
  }
  assert.deepEqual(sent, ["token", "open"]);
  socket.send("\n");
  await shown("ada 1 A, live");
  await finish();
});
