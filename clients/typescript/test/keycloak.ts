// Keycloak on loopback, with its default policy.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import { CLIENT_ID, type TestProvider } from "./provider.js";
import { listen } from "./support.js";

/** Returns `undefined` if Keycloak is not installed. */
export async function startKeycloak(
  t: TestContext,
  site: URL,
  lifetimeSeconds: number,
): Promise<TestProvider | undefined> {
  if (!process.env.QUORATE_KEYCLOAK) return undefined;
  const placeholder = createServer();
  const base = new URL(`http://${await listen(t, placeholder)}`);
  await once(placeholder.close(), "close");
  const address = [`--http-host=${base.hostname}`, `--http-port=${base.port}`, `--hostname=${base.origin}`];
  const flags = ["start", "--optimized", "--cache=local", "--http-enabled=true", ...address];
  const admin = { KC_BOOTSTRAP_ADMIN_USERNAME: "admin", KC_BOOTSTRAP_ADMIN_PASSWORD: "admin" };
  const options = "-XX:TieredStopAtLevel=1 --add-opens=java.base/java.lang=ALL-UNNAMED";
  const env = { ...process.env, ...admin, JAVA_OPTS_APPEND: options };
  const child = spawn(join(process.env.QUORATE_KEYCLOAK, "bin/kc.sh"), flags, { env, stdio: ["ignore", "ignore", 2] });
  // The script passes this signal on to Java.
  t.after(() => child.kill("SIGTERM"));
  while (!(await fetch(new URL("/realms/master", base)).catch(() => undefined))?.ok) {
    assert.equal(child.exitCode, null, "Keycloak has exited");
    await setTimeout(500);
  }

  async function manage(method: string, path: string, body?: object): Promise<Response> {
    const form = new URLSearchParams("grant_type=password&client_id=admin-cli&username=admin&password=admin");
    const login = await fetch(new URL("/realms/master/protocol/openid-connect/token", base), {
      method: "POST",
      body: form,
    });
    const { access_token: token } = (await login.json()) as { access_token: string };
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await fetch(new URL(`/admin/realms${path}`, base), {
      method,
      headers,
      body: JSON.stringify(body),
    });
    if (!response.ok) assert.fail(`${method} ${path}: ${await response.text()}`);
    return response;
  }

  const clients = [{ clientId: CLIENT_ID, publicClient: true, redirectUris: [site.href], webOrigins: ["+"] }];
  await manage("POST", "", { realm: "shop", enabled: true, accessTokenLifespan: lifetimeSeconds, clients });
  const paths = new Map<string, string>();
  return {
    url: `${base.origin}/realms/shop`,
    async signIn(page, name) {
      const profile = { username: name, email: `${name}@example.com`, firstName: name, lastName: name };
      const credentials = [{ type: "password", value: "password" }];
      const created = await manage("POST", "/shop/users", { ...profile, enabled: true, credentials });
      paths.set(name, created.headers.get("location")?.split("/admin/realms")[1] ?? "");
      await page.locator("#username").fill(name);
      await page.locator("#password").fill("password");
      await page.locator("#kc-login").click();
    },
    setDisabled: (name, isDisabled) => manage("PUT", paths.get(name) ?? "", { enabled: !isDisabled }),
    endSession: (name) => manage("DELETE", `${paths.get(name) ?? ""}/consents/${CLIENT_ID}`),
    async rotateKey() {
      const key = { name: "next", providerId: "rsa-generated", providerType: "org.keycloak.keys.KeyProvider" };
      await manage("POST", "/shop/components", { ...key, config: { priority: ["200"] } });
    },
  };
}
