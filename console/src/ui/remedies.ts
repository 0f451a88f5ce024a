// The server words its remedies for the command line. This module maps them to the console's screens and buttons.
import { t } from "../i18n";

/** Replaces the remedy of an error, if it names options of the command line or a step that differs in the console. */
export function errorRemedy(reason: string): string | undefined {
  return {
    DEADLINE_EXCEEDED: t("Try again. If it keeps failing, check the problems on the Overview page."),
    EVENTS_NOT_RETAINED: t("Set event_retention_ms on the Settings tab."),
    GROUP_NOT_FOUND: t("Check the name on the Groups page. Its Deleted tab lists the groups that can be undeleted."),
    KEY_REQUIRED: t("Enter a routing key."),
    NODE_IN_USE: t("Drain the node, and wait until the drain ends. Add a node first if no other can take its place."),
    NOT_ENOUGH_NODES: t("Start more nodes, or request fewer replicas."),
    PAUSED: t("Resume the group on its page, or its tenant on the Tenants page."),
    QUOTA_EXCEEDED: t("Reduce the usage, or ask a cluster admin to raise the quota on the Tenants page."),
    TOKEN_INVALID: t("Use a valid token. An admin can create one on the Tokens page."),
    TOKEN_MISSING: t("Use a valid token. An admin can create one on the Tokens page."),
    TRANSFER_FAILED: t("Choose a running replica with little lag."),
    UPGRADE_UNVERIFIED: t("Try again in a moment, take a snapshot first, or upgrade without verification."),
  }[reason];
}

/** The button or screen that does the job of a command. */
export interface Place {
  label: string;
  path: string[];
  query?: Record<string, string>;
}

/** Returns the equivalent of a `quorate` command, if there is one. `shown` is the path of the current screen. */
export function placeOf(command: string, shown: string[]): Place | undefined {
  const words = command.split(" ");
  const named = words.find((word) => /^[a-z0-9][^/]*\/[^/@]+$/.test(word))?.split("/");
  const name = named ?? (shown[0] === "groups" ? shown.slice(1, 3) : []);
  const group = (...tab: string[]): string[] => ["groups", ...(name.length === 2 ? [...name, ...tab] : [])];
  const node = ["nodes", ...words.filter((word) => /^\d+$/.test(word)).slice(0, 1)];
  const tenant = ["tenants", ...words.slice(3, 4).filter((word) => /^[a-z0-9]/.test(word))];
  const places: [string, string, string[], Place["query"]?][] = [
    ["backup forget", t("Stop tracking"), ["backups"]],
    ["cluster finalize", t("Finalize"), ["nodes"]],
    ["consumer create", t("Create consumer"), group("events")],
    ["consumer delete", t("Delete"), group("events")],
    ["consumer list", t("Consumers"), group("events")],
    ["group (describe|members list)", t("Replicas"), group()],
    // Without arguments, the server recommends the command because a fork through the API has failed.
    ["group fork \\S+", t("Fork"), group()],
    ["group history", t("Upgrade history"), group("versions")],
    ["group list", t("Groups"), ["groups"]],
    ["group logs .*--traps", t("Logs"), group("logs"), { show: "traps" }],
    ["group logs", t("Logs"), group("logs")],
    ["group members", t("Change members"), group()],
    ["group outbox .*--drop", t("Drop"), group("outbox")],
    ["group outbox .*--release", t("Release"), group("outbox")],
    ["group outbox", t("Outbox"), group("outbox")],
    ["group ranges", t("Ranges"), group()],
    ["group resume", t("Resume"), group()],
    ["group rollback", t("Roll back"), group("versions")],
    ["group (set|keep-events)", t("Change limit"), group("settings")],
    ["group shard", t("Enable sharding"), group("settings")],
    ["group snapshot", t("Take snapshot"), group()],
    ["group stop-resharding", t("Stop"), group()],
    ["group unfreeze", t("Unfreeze"), group()],
    ["group upgrade .*--cancel", t("Cancel upgrade"), group("versions")],
    ["group upgrade", t("Upgrade"), group("versions")],
    ["node activate", t("Activate"), node],
    ["node drain", t("Drain"), node],
    ["node label", t("Set label"), node],
    ["node (list|status)", t("Nodes"), node],
    ["node remove", t("Remove"), node],
    ["placement explain", t("Placement"), group("settings")],
    ["placement plan", t("Placement"), ["placement"]],
    ["placement resume", t("Resume"), ["placement"]],
    ["plugin list", t("Plugins"), ["plugins"]],
    ["plugin upload", t("Upload plugin"), ["plugins"]],
    ["table list", t("Data"), group("data")],
    ["tenant create", t("Create tenant"), ["tenants"]],
    ["tenant describe", t("Usage and quotas"), tenant],
    ["tenant list", t("Tenants"), ["tenants"]],
    ["tenant quota", t("Set quotas"), tenant],
    ["token create", t("Create token"), ["tokens"]],
    ["token list", t("Tokens"), ["tokens"]],
  ];
  const place = places.find(([pattern]) => new RegExp(`^quorate ${pattern}( |$)`).test(command));
  return place && { label: place[1], path: place[2], query: place[3] };
}
