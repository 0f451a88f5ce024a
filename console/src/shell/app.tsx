import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { signInError } from "../api/http";
import { useLoad } from "../api/load";
import { caller, loadCaller, signOut } from "../api/session";
import type { GetPermissionsResponse } from "../api/types";
import { variant } from "../format";
import { language, t } from "../i18n";
import { route } from "../router";
import { Badge, Button, Card, Dialog, Failure, Icon, Notice, Prose, Toast } from "../ui";
import { Navigation, Screen } from "./navigation";
import { Preferences } from "./preferences";
import { EncryptionWarning, SignIn } from "./sign-in";

function Brand(): VNode {
  return (
    <a class="brand" href="#/">
      <img src="icon.svg" alt="" width={26} height={26} />
      Quorate
    </a>
  );
}

export function App(): VNode {
  language.use();
  // Polling detects a revoked token, a changed role and the loss of the quorum.
  const { error } = useLoad(loadCaller, []);
  const session = caller.use();
  const refused = signInError.use();
  if (!session) {
    return (
      <main class="sign-in" hidden={!refused && !error}>
        <div class="row">
          <Brand />
          <Preferences />
        </div>
        {refused ? (
          <Card title={t("Sign in")}>
            <SignIn />
          </Card>
        ) : (
          <Failure error={error} />
        )}
      </main>
    );
  }
  // The screen stays mounted behind the dialog, so that drafts survive an expired token.
  return (
    <>
      <Shell session={session} />
      {refused && (
        <Dialog title={t("Sign in")}>
          <div class="stack">
            <SignIn />
            <Button onClick={signOut}>{t("Sign out")}</Button>
          </div>
        </Dialog>
      )}
      <Toast />
    </>
  );
}

function Shell({ session: { token, security, coverage } }: { session: GetPermissionsResponse }): VNode {
  const { path } = route.use();
  const [menuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  const focusContent = (): void => main.current?.focus({ preventScroll: true });
  useLayoutEffect(() => {
    scrollTo(0, 0);
    if (!main.current?.contains(document.activeElement)) focusContent();
  }, [path.join("/")]);
  return (
    <div class="shell">
      <button class="button skip" onClick={focusContent}>
        {t("Skip to content")}
      </button>
      <header class="topbar">
        <button class="button menu" title={t("Menu")} aria-expanded={menuOpen} onClick={() => setMenuOpen(!menuOpen)}>
          <Icon name="menu" />
        </button>
        <Brand />
        {token && (
          <span class="identity">
            {token.name}{" "}
            <Badge>
              {token.tenant ?? t("Cluster")} · {variant(token.role, "TOKEN_ROLE_")}
            </Badge>
          </span>
        )}
        <Preferences />
        {token && <Button onClick={signOut}>{t("Sign out")}</Button>}
      </header>
      <aside class={menuOpen ? "sidebar open" : "sidebar"} onClick={() => setMenuOpen(false)}>
        <Navigation path={path} />
      </aside>
      <main ref={main} tabIndex={-1}>
        <EncryptionWarning />
        {security !== "SECURITY_STEP_REQUIRED" && (
          <Notice tone="warning">
            <Prose
              text={t("This cluster grants full access without a token. Require tokens with `quorate cluster secure`.")}
            />
          </Notice>
        )}
        {coverage?.stale && (
          <Notice tone="bad">
            {t("Node {id} cannot reach a quorum. Its records may be outdated, and changes will fail.", {
              id: coverage.node,
            })}
          </Notice>
        )}
        <Screen path={path} />
      </main>
    </div>
  );
}
