import type { TestContext } from "node:test";
import { type Browser, chromium } from "playwright-core";

const executablePath = process.env.QUORATE_CHROMIUM ?? "";

/** The reason to skip tests that need a browser, if any. */
export const skip = !executablePath && "QUORATE_CHROMIUM is not set";

/** Starts a headless browser that can reach only `host`, until the test ends. */
export async function launch(t: TestContext, host = "127.0.0.1"): Promise<Browser> {
  // Playwright disables background networking. This rule keeps any remaining traffic on this machine.
  const resolver = `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${host}`;
  const args = ["--disable-gpu", "--disable-quic", "--no-proxy-server", resolver];
  const browser = await chromium.launch({ executablePath, args });
  t.after(() => browser.close());
  return browser;
}
