import type { VNode } from "preact";
import { useLoad } from "../../api/load";
import { count, NONE, sum } from "../../format";
import { t } from "../../i18n";
import { Badge, Card, Loaded, Stat } from "../../ui";
import { type Clients, ClientTable } from "../clients";
import { askAbout, type Gray } from "./api";
import { grayLabel, type Head, shortHash, type Target } from "./model";

interface Versions {
  published?: Head;
  grays: Gray[];
}

/** Counts clients by the content that they have, including those that the gateways do not list. */
function Totals({ counts: { total, md5s }, published, grays }: Versions & Pick<Clients, "counts">): VNode {
  const grayHashes = new Set(grays.map(({ head }) => head.md5).filter((md5) => md5 !== published?.md5));
  const onPublished = (published && md5s[published.md5]) ?? 0;
  const onGray = sum([...grayHashes].map((md5) => md5s[md5]));
  return (
    <div class="stats">
      <Stat label={t("Listeners")} value={count(total)} />
      <Stat label={t("Published version")} value={count(onPublished)} />
      <Stat label={t("Gray release")} value={count(onGray)} />
      <Stat label={t("Other or no content")} value={count(total - onPublished - onGray)} />
    </div>
  );
}

export function Listeners({ target, ...versions }: Versions & { target: Target }): VNode {
  const load = useLoad((signal) => askAbout<Clients>(target, "listeners", {}, signal), [target]);
  return (
    <Loaded load={load}>
      {([reported]) => (
        <>
          <Totals counts={reported.counts} {...versions} />
          <Card>
            <ClientTable
              reported={reported}
              columns={[
                [
                  t("Status"),
                  ({ current }) => (
                    <Badge tone={current ? "good" : "warning"}>{current ? t("Up to date") : t("Outdated")}</Badge>
                  ),
                ],
                [t("Should have"), ({ gray }) => (gray ? grayLabel(gray) : t("Published version"))],
                ["MD5", ({ client }) => shortHash(client.md5) || NONE, "mono"],
              ]}
            />
          </Card>
        </>
      )}
    </Loaded>
  );
}
