// The gateways that hold a lease in a naming group.
import { createContext, type VNode } from "preact";
import { useContext } from "preact/hooks";
import { query } from "../api/commands";
import { caller } from "../api/session";
import { number } from "../format";
import { t } from "../i18n";
import { Badge, Card, Empty, Prose, Table } from "../ui";
import { decode, isOutdated } from "./protocol";

/** Three times the interval at which a gateway renews its lease. */
const SILENCE_MS = 15_000;

/** The reply to the `gateways` query. */
interface Leases {
  reported_ms: number;
  gateways: { id: string; silent_ms: number }[];
}

export interface Gateways {
  /** Present if no gateway renews its lease: the time of the last renewal, or 0 if there was none. */
  silentSinceMs?: number;
  /** Absent if the plugin's version cannot list them. */
  list?: { id: string; silent: boolean }[];
}

/** The gateways of the current namespace, if they are known. */
export const GatewayStatus = createContext<Gateways | undefined>(undefined);

/** Whether all gateways are silent, or the one with this ID is. Its instances then keep their last health. */
export function useSilence(id?: string): boolean {
  const { silentSinceMs, list = [] } = useContext(GatewayStatus) ?? {};
  return silentSinceMs !== undefined || list.some((gateway) => gateway.id === id && gateway.silent);
}

/** The applied index of each naming group, and the time at which it was first seen. */
const progress = new Map<string, { index: string; seenMs: number }>();

/** For plugins before version 3. Each renewal is a command, so an index that stands still proves that there was none. */
function silentSince(group: string, index: string, askedMs: number): number | undefined {
  const last = progress.get(group);
  if (last?.index === index) return askedMs - last.seenMs >= SILENCE_MS ? last.seenMs : undefined;
  progress.set(group, { index, seenMs: Date.now() });
  return undefined;
}

/** Fails without a quorum, because a stale replica would make every gateway look silent. */
export async function readGateways(group: string, signal: AbortSignal): Promise<Gateways> {
  // Leases are in the cluster's time, from which the browser's clock may differ.
  const [askedMs, clusterMs] = [Date.now(), number(caller.get()?.coverage?.timeMs)];
  const outcome = await query(group, '"gateways"', {}, signal);
  if (isOutdated(outcome)) return { silentSinceMs: silentSince(group, outcome.index, askedMs) };
  const leases = decode(outcome)[0] as Leases;
  const ageMs = clusterMs - leases.reported_ms;
  return {
    silentSinceMs: ageMs >= SILENCE_MS ? leases.reported_ms : undefined,
    list: leases.gateways.map(({ id, silent_ms }) => ({ id, silent: Math.max(ageMs, silent_ms) >= SILENCE_MS })),
  };
}

export function GatewayList(): VNode | null {
  const gateways = useContext(GatewayStatus);
  if (!gateways) return null;
  return (
    <Card title={t("Gateways")}>
      <Table
        rows={gateways.list}
        id={({ id }) => id}
        columns={[
          [t("Gateway"), ({ id }) => id, "mono"],
          [
            t("Status"),
            ({ silent }) => (
              <Badge tone={silent ? "bad" : "good"}>{silent ? t("Not reporting") : t("Reporting")}</Badge>
            ),
          ],
        ]}
        empty={
          gateways.list ? (
            <Empty title={t("No gateways")}>
              <Prose text={t("Start a gateway with `quorate-nacos --tenant TENANT`, or try `quorate dev --nacos`.")} />
            </Empty>
          ) : (
            <Empty title={t("The group runs an earlier plugin version.")}>
              <Prose text={t("To list the gateways, run `quorate-nacos upgrade`.")} />
            </Empty>
          )
        }
      />
    </Card>
  );
}
