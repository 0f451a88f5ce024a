// The browser's side of browser.test.ts and sockets.test.ts.

export * from "quorate-client";
export * from "./generated/probe.js";
