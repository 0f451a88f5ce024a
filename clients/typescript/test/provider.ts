// `oidc-provider` on loopback, with its default policy and sign-in pages, which accept any name and password.

import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import Provider, { type Adapter, type AdapterPayload, type JWK } from "oidc-provider";
import type { Page } from "playwright-core";

export const CLIENT_ID = "booking";

/** An OpenID provider whose only client is a page. */
export interface TestProvider {
  readonly url: string;
  /** Completes the provider's sign-in pages. */
  signIn(page: Page, name: string): Promise<void>;
  setDisabled(name: string, isDisabled: boolean): Promise<unknown>;
  /** Invalidates the user's refresh token, as its expiry would. */
  endSession(name: string): Promise<unknown>;
  /** Signs with a new key from now on, and keeps publishing the old ones. */
  rotateKey(): Promise<void>;
}

export function generateKey(kid: string): JWK {
  return { ...generateKeyPairSync("rsa", { modulusLength: 2_048 }).privateKey.export({ format: "jwk" }), kid };
}

/** Keeps one model's records in `all`. The provider's own adapter would lose them when its keys change. */
function adapter(all: Map<string, Map<string, AdapterPayload>>, model: string): Adapter {
  const records = all.get(model) ?? new Map<string, AdapterPayload>();
  all.set(model, records);
  const findBy = (field: "uid" | "userCode", value: string) =>
    Promise.resolve([...records.values()].find((record) => record[field] === value));
  return {
    upsert: (id, payload) => Promise.resolve(void records.set(id, payload)),
    find: (id) => Promise.resolve(records.get(id)),
    findByUid: (uid) => findBy("uid", uid),
    findByUserCode: (code) => findBy("userCode", code),
    consume: (id) => Promise.resolve(void records.set(id, { ...records.get(id), consumed: Date.now() / 1_000 })),
    destroy: (id) => Promise.resolve(void records.delete(id)),
    revokeByGrantId(grantId) {
      for (const [id, record] of records) if (record.grantId === grantId) records.delete(id);
      return Promise.resolve();
    },
  };
}

/** Starts a provider on the host of `site`. `setKeys` publishes keys and signs with the first. */
export async function startProvider(
  t: TestContext,
  site: URL,
  keys: JWK[],
  lifetimeSeconds = 3_600,
): Promise<TestProvider & { setKeys(keys: JWK[]): void }> {
  const server = createServer();
  await once(server.listen(0, site.hostname), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://${site.hostname}:${(server.address() as AddressInfo).port}`;
  const [disabled, grants] = [new Set<string>(), new Map<string | undefined, { destroy(): Promise<void> }>()];
  const records = new Map<string, Map<string, AdapterPayload>>();
  const configure = (): Provider =>
    new Provider(url, {
      adapter: (model: string) => adapter(records, model),
      clients: [
        {
          client_id: CLIENT_ID,
          token_endpoint_auth_method: "none",
          grant_types: ["authorization_code", "refresh_token"],
          redirect_uris: [site.href],
        },
      ],
      jwks: { keys },
      cookies: { keys: ["test"] },
      ttl: { IdToken: lifetimeSeconds },
      clientBasedCORS: (_, origin) => origin === site.origin,
      findAccount: (_, accountId) =>
        disabled.has(accountId) ? undefined : { accountId, claims: () => ({ sub: accountId }) },
    }).on("grant.saved", (grant) => grants.set(grant.accountId, grant));
  let provider = configure();
  server.on("request", (request, response) => void provider.callback()(request, response));
  // All instances share the records, so refresh tokens stay valid.
  const setKeys = (next: JWK[]): void => {
    keys = next;
    provider = configure();
  };
  return {
    url,
    setKeys,
    async signIn(page, name) {
      await page.locator("[name=login]").fill(name);
      await page.locator("[name=password]").fill("password");
      await page.getByRole("button", { name: "Sign-in" }).click();
      await page.getByRole("button", { name: "Continue" }).click();
    },
    setDisabled: (name, isDisabled) => Promise.resolve(isDisabled ? disabled.add(name) : disabled.delete(name)),
    endSession: async (name) => grants.get(name)?.destroy(),
    rotateKey() {
      setKeys([generateKey(`key-${keys.length}`), ...keys]);
      return Promise.resolve();
    },
  };
}
