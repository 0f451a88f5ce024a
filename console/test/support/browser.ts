import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";
import { bundle } from "../../scripts/bundle";
import { BINARY, HOST, TIMEOUT_MS } from "./cluster";

const executablePath =
  process.env.QUORATE_CHROMIUM ??
  process.env.PATH?.split(":")
    .map((path) => `${path}/chromium`)
    .find(existsSync);
export const TYPES: Record<string, string> = {
  html: "text/html",
  js: "text/javascript",
  css: "text/css",
  svg: "image/svg+xml",
};
/** Replaces the embedded console with the current sources, so that a change needs no rebuild of the server. */
export const sources = process.env.QUORATE_CONSOLE_SOURCES ? await bundle() : undefined;

/** The reason to skip tests that need a browser, if any. */
export const noBrowser = !executablePath && "Chromium is not installed";
/** The reason to skip tests that need a browser and a cluster, if any. */
export const skip = noBrowser || (!BINARY && "QUORATE_BINARY is not set");

/** Text that `visit` detects if the page ever treats it as markup. */
export const MARKUP = `"><img id=injected src=x onerror=alert(1)>`;

/** Starts a headless browser that can reach only the test cluster's address and these loopback `hosts`. */
export function launch(...hosts: string[]) {
  const resolver = `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${[HOST, ...hosts].join(", EXCLUDE ")}`;
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic", "--no-proxy-server", resolver] });
}

/**
 * Opens the console below `url`, signs in unless `token` is empty, and runs `steps`. Fails after a script error, a CSP
 * violation, injected markup, or a request outside `url` and `origins`.
 */
export async function visit(
  browser: Browser,
  url: string,
  token: string,
  steps: (page: Page) => Promise<unknown>,
  { origins = [], ...options }: BrowserContextOptions & { origins?: string[] } = {},
) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, locale: "en-US", ...options });
  const faults: string[] = [];
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on("pageerror", (error) => faults.push(`script error: ${error.stack}`));
  page.on("request", (request) => {
    const expected = [url, ...origins].some((base) => request.url().startsWith(`${base}/`));
    if (!expected) faults.push(`foreign request: ${request.url()}`);
  });
  await page.exposeFunction("reportFault", (fault: string) => faults.push(fault));
  await page.addInitScript(`
    addEventListener("securitypolicyviolation", (event) => reportFault("CSP violation: " + event.violatedDirective));
    new MutationObserver(() => document.getElementById("injected") && reportFault("injected markup"))
      .observe(document, { childList: true, subtree: true });`);
  if (sources) await serveSources(page, url, sources);
  try {
    await page.goto(`${url}/console/`);
    if (token) await signIn(page, token);
    await steps(page);
  } catch (cause) {
    throw new Error(`${cause}\n${faults.join("\n")}\n${page.url()} shows:\n${await page.innerText("body")}`, { cause });
  } finally {
    await page.close();
  }
  assert.deepEqual(faults, []);
}

async function serveSources(page: Page, url: string, files: Map<string, Uint8Array>) {
  const policy = (await fetch(`${url}/console/`)).headers.get("content-security-policy") ?? "";
  await page.route(`${url}/console/*`, (route) => {
    const name = new URL(route.request().url()).pathname.split("/").at(-1) || "index.html";
    const headers = { "content-type": TYPES[name.split(".").at(-1)!]!, "content-security-policy": policy };
    return route.fulfill({ headers, body: Buffer.from(files.get(name)!) });
  });
}

export async function signIn(page: Page, token: string) {
  const input = page.locator("input[name=token]");
  await input.fill(token);
  await input.press("Enter");
  await input.waitFor({ state: "detached" });
}

/** Opens a screen, such as `groups/acme/orders`, and waits until all its panels have loaded. */
export async function open(page: Page, path: string) {
  await page.evaluate(`new Promise((done) => {
    const before = location.hash;
    location.hash = ${JSON.stringify(`#/${path}`)};
    if (location.hash === before) done();
    else addEventListener("hashchange", () => setTimeout(done), { once: true });
  })`);
  await page.waitForFunction(() => document.querySelector("main h1") && !document.querySelector("[aria-busy]"));
}

export const button = (scope: Page | Locator, name: string) => scope.getByRole("button", { name, exact: true });
export const row = (scope: Page | Locator, hasText: string | RegExp) => scope.locator("tbody tr").filter({ hasText });
export const sees = (scope: Page | Locator, text: string | RegExp) =>
  scope.getByText(text).filter({ visible: true }).first().waitFor();

/** Waits until the page shows no error. On a busy machine, a read can miss its short deadline, and the next poll succeeds. */
export const showsNoError = (page: Page) => page.getByRole("alert").first().waitFor({ state: "detached" });

/** Waits until a button is disabled for this reason. */
export const disabledFor = (scope: Page | Locator, name: string, reason: string) =>
  scope.locator(`button[aria-disabled=true][title*="${reason}"]:text-is("${name}")`).waitFor();

/** Fills in fields by their `name`. */
export async function fill(scope: Page | Locator, fields: Record<string, string>) {
  for (const [name, value] of Object.entries(fields)) {
    const field = scope.locator(`[name="${name}"]`);
    const type = await field.evaluate((input: HTMLInputElement) => input.type);
    if (type === "select-one") await field.selectOption(value);
    else if (type === "file") await field.setInputFiles(value);
    else if (type === "checkbox") await field.setChecked(!!value);
    else await field.fill(value);
  }
}

/** Opens an action's dialog, fills it in, submits it, and waits for its success. */
export async function act(scope: Page | Locator, label: string, fields: Record<string, string> = {}) {
  const opener = button(scope, label);
  await opener.click();
  const form = opener.page().locator("dialog form");
  await fill(form, fields);
  await button(form, label).click();
  await form.filter({ hasNot: opener.page().getByRole("alert") }).waitFor({ state: "detached" });
  assert.deepEqual(await form.getByRole("alert").allInnerTexts(), []);
}

/** Saves the screen in `screenshots/` at both widths and in both themes. Fails if the page scrolls horizontally. */
export async function screenshot(page: Page, name: string) {
  for (const [width, colorScheme] of [
    [400, "dark"],
    [1280, "light"],
  ] as const) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
    await page.screenshot({ path: `screenshots/${name}-${width}.png`, fullPage: true });
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width, name);
  }
}
