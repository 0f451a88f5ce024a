import { Client } from "quorate-client";
import { Seats } from "./seats.js";

const settings = new URLSearchParams(location.search);
const client = new Client((settings.get("nodes") ?? "127.0.0.1:7300").split(","));
const seats = new Seats(client.group(settings.get("group") ?? "dev/seats"));
const buttons = new Map<string, HTMLButtonElement>();

async function book(seat: string, state: string): Promise<void> {
  const hold = state === "held" && sessionStorage.getItem(seat);
  if (hold) await seats.buy({ seat, hold });
  else sessionStorage.setItem(seat, await seats.hold({ seat }));
}

function draw({ seat, state, price }: { seat: string; state: string; price: number }): void {
  const button = buttons.get(seat) ?? document.createElement("button");
  if (!buttons.has(seat)) document.querySelector("main")?.append(button);
  buttons.set(seat, button);
  button.textContent = `${seat} ${state} €${price}`;
  button.className = state;
  button.onclick = async () => {
    button.disabled = true;
    await book(seat, state).catch(alert);
    button.disabled = false;
  };
}

for await (const step of seats.follow("list", {})) {
  if (step.type === "snapshot") step.value.forEach(draw);
  else draw(step.value);
}
