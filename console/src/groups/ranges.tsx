import type { VNode } from "preact";
import { call } from "../api/http";
import type { ListRangesResponse, Range, Resharding } from "../api/types";
import { display, fromBase64, fromText, toBase64, toHex } from "../bytes";
import { bytes, count, load, nodeIds, number } from "../format";
import { t } from "../i18n";
import {
  Action,
  Card,
  groupHref,
  GroupLink,
  Input,
  Loaded,
  NodeLink,
  Notice,
  Prose,
  Table,
  Time,
  usePages,
} from "../ui";

const RANGES_PER_MAP = 1000;
/** The lowest load that gets the strongest color, so that an idle group does not look hot. */
const HOT_MILLICORES_MIN = 10;
const HASH_DIGITS = 8;

const sizeOf = ({ sizeBytes }: Range): string => (sizeBytes ? bytes(sizeBytes) : t("Unknown"));
const loadOf = ({ millicores }: Range): string => (millicores ? load(number(millicores) * 1000) : t("Unknown"));

function keysOf({ bounds }: Range, hashed: boolean): string {
  const border = (position: string): string =>
    hashed ? toHex(fromBase64(position)).slice(0, HASH_DIGITS) : display(fromBase64(position));
  return bounds
    ? `[${bounds.start ? border(bounds.start) : "−∞"}, ${bounds.end === undefined ? "∞" : border(bounds.end)})`
    : t("None");
}

function isResharding({ name }: Range, { reshardings = [] }: ListRangesResponse): boolean {
  return reshardings.some(({ source, target }) => name === source || name === target);
}

export function Ranges({ name }: { name: string }): VNode {
  const [list, pager] = usePages(
    (page, signal) => call("Groups/Ranges", { ...page, pageSize: RANGES_PER_MAP, name, statistics: true }, signal),
    [name],
  );
  const sharding = list.data?.sharding;
  const hashed = sharding?.partitioning === "PARTITIONING_HASHED";
  const last = list.data?.finished?.at(-1);
  return (
    <Card
      title={t("Ranges")}
      description={
        sharding &&
        `${hashed ? t("Hashed") : t("Ordered")} · ${t("{count} in total", { count: count(sharding.ranges) })}`
      }
    >
      <Loaded load={list}>
        {(page) => (
          <>
            <RangeMap page={page} hashed={hashed} />
            {pager}
            {page.reshardings?.map((resharding) => (
              <Progress key={resharding.number} resharding={resharding} />
            ))}
            {last?.reason && (
              <Notice tone="warning">
                {t("The last split or merge failed:")} {last.failure} (<Time ms={last.endedMs} />)
              </Notice>
            )}
            <Table
              rows={page.ranges}
              id={({ id }) => id}
              columns={[
                [t("Range"), (range) => <GroupLink name={range.name} />],
                [hashed ? t("Hashes") : t("Keys"), (range) => keysOf(range, hashed), "mono"],
                [t("Leader"), (range) => <NodeLink id={range.leaderNode} />],
                [t("Nodes"), (range) => nodeIds(range.nodes)],
                [t("Size"), sizeOf, "number"],
                [t("CPU load"), loadOf, "number"],
                ["", (range) => range.bounds && <RangeActions range={range} page={page} hashed={hashed} />, "actions"],
              ]}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function RangeMap({ page, hashed }: { page: ListRangesResponse; hashed: boolean }): VNode {
  const ranges = page.ranges?.filter(({ bounds }) => bounds) ?? [];
  const hottest = Math.max(HOT_MILLICORES_MIN, ...ranges.map(({ millicores }) => number(millicores)));
  // A range that is splitting or merging has no size.
  const sizes = ranges.filter(({ sizeBytes }) => sizeBytes !== undefined).map(({ sizeBytes }) => number(sizeBytes));
  const meanBytes = sizes.reduce((sum, bytes) => sum + bytes, 0) / Math.max(sizes.length, 1);
  // The table has the same links, so the keyboard skips the map.
  return (
    <>
      <div class="range-map">
        {ranges.map((range) => {
          const text = [keysOf(range, hashed), sizeOf(range), loadOf(range)].join("\n");
          const bytes = range.sizeBytes === undefined ? meanBytes : number(range.sizeBytes);
          const style = { flexGrow: String(bytes + 1), "--heat": number(range.millicores) / hottest };
          return (
            <a
              key={range.id}
              href={groupHref(range.name ?? "")}
              title={text}
              tabIndex={-1}
              class={isResharding(range, page) ? "moving" : ""}
              style={style}
            >
              <span>{text}</span>
            </a>
          );
        })}
      </div>
      <small class="row">
        {t("Width shows size. Color shows CPU load:")}{" "}
        <span class="row">
          0% <i class="heat-scale" /> {load(hottest * 1000)}
        </span>
      </small>
    </>
  );
}

function Progress({
  resharding: { source = "", target, merge, movedBytes, waitsFor, stopping },
}: {
  resharding: Resharding;
}): VNode {
  const values = { source, target };
  return (
    <Notice tone="info">
      <div class="problem">
        <div>
          {merge ? t("Merging {source} into {target}.", values) : t("Splitting {target} from {source}.", values)}{" "}
          {/* The amount is also 0 while it is unknown, because the source has no leader. */}
          {Number(movedBytes) > 0 && t("{size} moved.", { size: bytes(movedBytes) })}
          {waitsFor && (
            <p class="muted">
              {t("Waiting for:")} <Prose text={waitsFor} />
            </p>
          )}
        </div>
        <Action
          label={t("Stop")}
          method="Groups/StopResharding"
          background
          disabled={stopping}
          command={() => ["group", "stop-resharding", source]}
          run={() => call("Groups/StopResharding", { name: source })}
        >
          <p>{t("Keys that have already moved stay in their new range.")}</p>
        </Action>
      </div>
    </Notice>
  );
}

function RangeActions({ range, page, hashed }: { range: Range; page: ListRangesResponse; hashed: boolean }): VNode {
  const { name = "", bounds } = range;
  const disabled = isResharding(range, page) && t("The range is already splitting or merging.");
  const next = page.ranges?.[page.ranges.indexOf(range) + 1];
  const nextBusy = !!next && isResharding(next, page) && t("The next range is splitting or merging.");
  return (
    <>
      <Action
        label={t("Split")}
        method="Groups/Split"
        background
        disabled={disabled}
        command={(values) => ["group", "split", name, ...(values.raw("at") ? ["--at", values.raw("at")] : [])]}
        run={(values) => call("Groups/Split", { name, at: toBase64(fromText(values.raw("at"))) || undefined })}
      >
        <Input
          name="at"
          label={t("Split at")}
          hint={
            hashed
              ? t("A key at whose hash the new range starts. Leave empty to move half of the data.")
              : t("The first key of the new range. Leave empty to move half of the data.")
          }
        />
      </Action>
      <Action
        label={t("Merge")}
        method="Groups/Merge"
        background
        disabled={
          bounds?.end === undefined ? t("The last range has no next range to merge into.") : disabled || nextBusy
        }
        command={() => ["group", "merge", name]}
        run={() => call("Groups/Merge", { name })}
      >
        <p>{t("All keys of this range move to the next range.")}</p>
      </Action>
    </>
  );
}
