import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { build } from "esbuild";
import { launch, skip } from "./chromium.js";
import { type Exchange, startMockHttp } from "./mock-http.js";
import type * as script from "./react-page.js";

/** A global variable of the page. */
declare const app: typeof script;

await test(
  "useLive shows only the answers of its current client and arguments",
  { skip, timeout: 180_000 },
  async (t) => {
    const [entryPoints, nodePaths] = [
      [join(import.meta.dirname, "react-page.js")],
      [join(import.meta.dirname, "node_modules")],
    ];
    const bundle = await build({ entryPoints, nodePaths, bundle: true, globalName: "app", write: false });
    const node = await startMockHttp(t);
    const page = await (await launch(t)).newPage();
    page.setDefaultTimeout(0);
    const errors: Error[] = [];
    page.on("pageerror", (error) => errors.push(error));
    await page.goto(`http://${node.address}`);
    // With a stopped clock, a slow machine cannot cause a second attempt.
    await page.clock.install({ time: 0 });
    await page.clock.pauseAt(3_600_000);
    await page.addScriptTag({ content: bundle.outputFiles[0]?.text ?? "" });

    const expected: string[] = [];
    async function shown(text: string): Promise<void> {
      expected.push(text);
      await page.getByText(text).waitFor();
    }
    async function render(props: script.Props): Promise<Exchange> {
      await page.evaluate((props) => app.render(props), props);
      await shown(`${props.user} ${props.id} loading`);
      const stream = await node.next();
      assert.equal(stream.request.headers.authorization, `Bearer ${props.user}`);
      assert.equal(stream.body, `{"method":"get","args":{"id":"${props.id}"}}`);
      return stream;
    }

    const first = (await render({ user: "ada", id: 1n })).answer('"one"');
    await shown("ada 1 ONE");
    first.answer({ rejection: btoa('{"code":"FORBIDDEN"}') });
    await shown("ada 1 RejectionError");
    first.answer('"two"');
    await shown("ada 1 TWO");

    const unanswered = await render({ user: "ada", id: 2n });
    const again = (await render({ user: "ada", id: 1n })).answer('"three"');
    await shown("ada 1 THREE");

    (await render({ user: "bob", id: 1n })).refuse("REPLICA_FAILED");
    await shown("bob 1 QuorateError");
    await page.clock.runFor(1_000);
    const last = (await node.next()).answer('"four"');
    await shown("bob 1 FOUR");

    await page.evaluate(() => app.render());
    await Promise.all([first, unanswered, again, last].map((stream) => stream.closed));
    assert.deepEqual(await page.evaluate(() => app.rendered), expected);
    assert.deepEqual(errors, []);
  },
);
