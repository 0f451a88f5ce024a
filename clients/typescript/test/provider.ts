// A real OpenID provider on loopback. Its sign-in page accepts any name, like that of `quorate dev --users`.

import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";
import Provider, { type JWK } from "oidc-provider";

export const CLIENT_ID = "booking";
const LIFETIME_SECONDS = 3_600;

export interface TestProvider {
  readonly url: string;
  /** Publishes these keys, and signs with the first. Refresh tokens stay valid. */
  setKeys(keys: JWK[]): void;
}

export function generateKey(kid: string): JWK {
  return { ...generateKeyPairSync("rsa", { modulusLength: 2_048 }).privateKey.export({ format: "jwk" }), kid };
}

/** Starts a provider whose only client is the page at `site`, on the same host. */
export async function startProvider(t: TestContext, site: URL, keys: JWK[]): Promise<TestProvider> {
  const server = createServer();
  await once(server.listen(0, site.hostname), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://${site.hostname}:${(server.address() as AddressInfo).port}`;
  let provider = configure(url, site, keys);
  server.on("request", (request, response) => void serve(provider, request, response));
  // All instances share one in-memory store.
  return { url, setKeys: (keys) => void (provider = configure(url, site, keys)) };
}

function configure(url: string, site: URL, keys: JWK[]): Provider {
  const models = ["AccessToken", "Grant", "IdToken", "Interaction", "RefreshToken", "Session"];
  return new Provider(url, {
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
    ttl: Object.fromEntries(models.map((model) => [model, LIFETIME_SECONDS])),
    clientBasedCORS: (_, origin) => origin === site.origin,
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
    issueRefreshToken: () => true,
    // The default pages load remote fonts.
    features: { devInteractions: { enabled: false } },
    renderError: (context, error) => void (context.body = error),
  });
}

async function serve(provider: Provider, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? "", provider.issuer);
  if (!pathname.startsWith("/interaction/")) return provider.callback()(request, response);
  const accountId = searchParams.get("login");
  if (accountId) {
    const grant = new provider.Grant({ accountId, clientId: CLIENT_ID });
    grant.addOIDCScope("openid");
    await provider.interactionFinished(request, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    });
  } else {
    response.setHeader("content-type", "text/html").end('<form><input name="login"><button>Sign in</button></form>');
  }
}
