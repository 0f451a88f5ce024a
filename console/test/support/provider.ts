import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import Provider from "oidc-provider";
import { MARKUP } from "./browser";
import { HOST } from "./cluster";

export const CLIENT_ID = "quorate";
const LIFETIME_S = 3600;
/** Replaces the provider's own page, which loads remote fonts. */
const LOGIN_PAGE = `<!doctype html><link rel="icon" href="data:,"><form method="post"><input name="login"></form>`;

/** Starts a real OpenID provider. `ada` is in the group `sre`, other people are in none, and an empty login is denied. */
export async function startProvider(consoleUrl: string) {
  const server = createServer().listen(0, HOST);
  await once(server, "listening");
  const url = `http://${HOST}:${(server.address() as AddressInfo).port}`;
  const key = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ format: "jwk" });
  const expiring = ["AccessToken", "AuthorizationCode", "Grant", "IdToken", "Interaction", "RefreshToken", "Session"];
  const provider = new Provider(url, {
    clients: [
      {
        client_id: CLIENT_ID,
        redirect_uris: [consoleUrl],
        grant_types: ["authorization_code", "refresh_token"],
        token_endpoint_auth_method: "none",
        id_token_signed_response_alg: "ES256",
      },
    ],
    jwks: { keys: [key] },
    cookies: { keys: [randomUUID()], long: { sameSite: "lax" } },
    ttl: Object.fromEntries(expiring.map((kind) => [kind, LIFETIME_S])),
    features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
    pkce: { required: () => true },
    claims: { openid: ["sub"], groups: ["groups"] },
    conformIdTokenClaims: false,
    clientBasedCORS: (_, origin) => origin === new URL(consoleUrl).origin,
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: sub === "ada" ? ["sre"] : [] }) }),
    renderError: (context, error) => void (context.body = error),
  });
  // The CLI may listen on any port, as RFC 8252 permits. The provider allows that only for clients without a web page.
  provider.Client.prototype.redirectUriAllowed = (uri) =>
    uri === consoleUrl || /^http:\/\/127\.0\.0\.1:\d+\/callback$/.test(uri);

  async function interact(request: IncomingMessage, response: ServerResponse) {
    if (request.method === "GET") return response.setHeader("content-type", "text/html").end(LOGIN_PAGE);
    const accountId = new URLSearchParams(Buffer.concat(await request.toArray()).toString()).get("login");
    if (!accountId)
      return provider.interactionFinished(request, response, { error: "access_denied", error_description: MARKUP });
    const grant = new provider.Grant({ accountId, clientId: CLIENT_ID });
    grant.addOIDCScope(String((await provider.interactionDetails(request, response)).params.scope));
    const result = { login: { accountId }, consent: { grantId: await grant.save() } };
    return provider.interactionFinished(request, response, result);
  }

  const serve = provider.callback();
  server.on("request", (request, response) =>
    (request.url!.startsWith("/interaction/") ? interact : serve)(request, response),
  );
  return { url, stop: () => server.close().closeAllConnections() };
}
