import type { TimelineEvent } from "../api/types";
import { commandLine, count, nodeIds } from "../format";
import { t } from "../i18n";
import type { Tone } from "../ui";

/** The wording of an event. One without a tone is routine, and gets no mark in the plots. */
interface Description {
  title: string;
  note?: string;
  tone?: Tone;
}

export function describeEvent(event: TimelineEvent): Description {
  const { node, before, after, call, problem, tenant } = event;
  const change = [before, after].filter(Boolean).join(" → ");
  const version = t("Version {version}", { version: change });
  const seenBy = t("Seen by nodes: {nodes}", { nodes: nodeIds(event.observers) });
  switch (event.kind) {
    case "TIMELINE_KIND_NODE_STARTED": {
      const title = before
        ? t("Node {node} started with another version", { node })
        : t("Node {node} started", { node });
      return { title, note: version, tone: "info" };
    }
    case "TIMELINE_KIND_NODE_RECOVERED":
      return { title: t("Node {node} restarted after an unclean stop", { node }), note: version, tone: "warning" };
    case "TIMELINE_KIND_NODE_STOPPED":
      return { title: t("Node {node} shut down", { node }), tone: "info" };
    case "TIMELINE_KIND_NODE_LOST":
      return { title: t("Node {node} became unavailable", { node }), note: seenBy, tone: "bad" };
    case "TIMELINE_KIND_NODE_RETURNED":
      return { title: t("Node {node} is available again", { node }), note: seenBy, tone: "good" };
    case "TIMELINE_KIND_NODE_PAUSED": {
      const note = t("Its process or machine was suspended, or got no CPU time.");
      return { title: t("Node {node} was paused", { node }), note, tone: "warning" };
    }
    case "TIMELINE_KIND_QUORUM_LOST":
      return { title: t("Contact with a quorum lost"), note: seenBy, tone: "bad" };
    case "TIMELINE_KIND_QUORUM_RESTORED":
      return { title: t("Contact with a quorum restored"), note: seenBy, tone: "good" };
    case "TIMELINE_KIND_PROBLEM":
      return { title: problem?.text ?? `${t("Problems")}: ${tenant}`, tone: problem?.critical ? "bad" : "warning" };
    case "TIMELINE_KIND_FINALIZED":
      return { title: t("Cluster upgrade finalized"), note: `${t("Protocol level")} ${change}`, tone: "info" };
    case "TIMELINE_KIND_ELECTED":
      return { title: t("Node {node} was elected leader", { node }) };
    case "TIMELINE_KIND_UPGRADED":
      return { title: t("Plugin upgraded"), note: change, tone: "info" };
    case "TIMELINE_KIND_ROLLED_BACK":
      return { title: t("Plugin rolled back"), note: change, tone: "warning" };
    case "TIMELINE_KIND_UPGRADE_FAILED":
      return { title: t("Plugin upgrade did not complete"), note: change, tone: "warning" };
    case "TIMELINE_KIND_TRAPPED": {
      const first = t("First: {call} at index {index}", { call, index: count(event.index) });
      const note = node ? `${first} · ${t("Node {id}", { id: node })}` : first;
      return { title: t("Plugin {plugin} trapped", { plugin: after }), note, tone: "bad" };
    }
    case "TIMELINE_KIND_FROZEN":
      return { title: t("Group frozen after repeated traps"), tone: "bad" };
    case "TIMELINE_KIND_UNFROZEN":
      return { title: t("Group unfrozen"), tone: "good" };
    case "TIMELINE_KIND_MOVED": {
      const title = !before ? t("Replica added") : after ? t("Replica moved") : t("Replica removed");
      return { title, note: t("Node {id}", { id: change }), tone: "info" };
    }
    case "TIMELINE_KIND_SPLIT":
      return { title: t("Range split"), tone: "info" };
    case "TIMELINE_KIND_MERGED":
      return { title: t("Ranges merged"), tone: "info" };
    case "TIMELINE_KIND_RESHARDING_FAILED":
      return { title: t("Split or merge did not complete"), tone: "warning" };
    default:
      return { title: t("Unknown") };
  }
}

/** The command that reproduces a trap, with placeholders in capitals. A replay runs no callbacks. */
export function replayCommand({ call, groups: [group] = [], index = "0" }: TimelineEvent): string | undefined {
  if (!call || !group || call === "callback") return undefined;
  const selection = call === "query" ? ["--index", index, "--query", "REQUEST"] : ["--from", index, "--to", index];
  return commandLine(["replay", "ARCHIVE", group, "--key-file", "KEY_FILE", ...selection]);
}
