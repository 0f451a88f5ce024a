import type { VNode } from "preact";
import { type Bytes, display, download } from "../bytes";
import { indentJson } from "../format";
import { t } from "../i18n";
import { Button } from "../ui";

/** A plugin's bytes. A long payload is cut off, and offered as a file. */
export function Payload({
  bytes,
  charactersMax,
  indent,
}: {
  bytes: Bytes;
  charactersMax: number;
  indent?: boolean;
}): VNode {
  const text = display(bytes);
  if (text.length <= charactersMax) return <>{indent ? indentJson(text) : text}</>;
  return (
    <>
      {text.slice(0, charactersMax)}…{" "}
      <Button onClick={() => download("payload.bin", bytes)}>{t("Download all")}</Button>
    </>
  );
}
