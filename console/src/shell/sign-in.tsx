import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { hasReason, signInError } from "../api/http";
import { REFRESH_MS } from "../api/load";
import { caller, signIn } from "../api/session";
import { listProviders, providerError, startSignIn } from "../api/sso";
import type { SignInProvider } from "../api/types";
import { t } from "../i18n";
import { Button, Failure, Input, Notice, Prose, useSubmit } from "../ui";

/** Warns about plain HTTP, except on loopback. */
export function EncryptionWarning(): VNode | null {
  return isSecureContext ? null : (
    <Notice tone="warning">
      {t("This connection is not encrypted, so tokens and data can be read in transit. Enable TLS.")}
    </Notice>
  );
}

/** Retries in the background, so that a failure leaves the token field usable. `useLoad` pauses while signed out. */
function useProviders(): SignInProvider[] {
  const [providers, setProviders] = useState<SignInProvider[]>([]);
  useEffect(() => {
    const controller = new AbortController();
    const load = (): void => {
      if (controller.signal.aborted) return;
      listProviders(controller.signal).then(setProviders, () => setTimeout(load, REFRESH_MS));
    };
    load();
    return () => controller.abort();
  }, []);
  return providers;
}

function Providers(): VNode | null {
  const providers = useProviders();
  if (!providers.length) return null;
  return (
    <>
      {providers.map((provider) => (
        <Button
          key={provider.name}
          disabled={!isSecureContext}
          onClick={() => void startSignIn(provider).catch((error: unknown) => providerError.set(error))}
        >
          {t("Sign in with {name}", { name: provider.name })}
        </Button>
      ))}
      {!isSecureContext && (
        <p class="muted">{t("Single sign-on needs HTTPS or a loopback address. Use one, or a token.")}</p>
      )}
      {caller.get() && <p class="muted">{t("Single sign-on reloads this page, which discards unsaved input.")}</p>}
    </>
  );
}

export function SignIn(): VNode {
  const { busy, error, onSubmit } = useSubmit((values) => {
    providerError.set(undefined);
    return signIn(values.text("token"));
  });
  const refusal = signInError.use();
  const hint = t("An admin creates tokens with `quorate token create`. The token is kept in this tab only.");
  return (
    <form class="stack" onSubmit={onSubmit}>
      <EncryptionWarning />
      {caller.get()?.token && <p>{t("Your session has ended. Sign in again.")}</p>}
      <Input name="token" type="password" label={t("Token")} hint={<Prose text={hint} />} required autofocus />
      <Failure error={providerError.use() ?? error ?? (!hasReason(refusal, "TOKEN_MISSING") && refusal)} />
      <Button kind="primary" disabled={busy}>
        {t("Sign in")}
      </Button>
      <Providers />
    </form>
  );
}
