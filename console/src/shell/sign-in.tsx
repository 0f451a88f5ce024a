import type { VNode } from "preact";
import { hasReason, signInError } from "../api/http";
import { signIn } from "../api/session";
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

export function SignIn(): VNode {
  const { busy, error, onSubmit } = useSubmit((values) => signIn(values.text("token")));
  const refusal = signInError.use();
  const hint = t("An admin creates tokens with `quorate token create`. The token is kept in this tab only.");
  return (
    <form class="stack" onSubmit={onSubmit}>
      <EncryptionWarning />
      <Input name="token" type="password" label={t("Token")} hint={<Prose text={hint} />} required autofocus />
      <Failure error={error ?? (!hasReason(refusal, "TOKEN_MISSING") && refusal)} />
      <Button kind="primary" disabled={busy}>
        {t("Sign in")}
      </Button>
    </form>
  );
}
