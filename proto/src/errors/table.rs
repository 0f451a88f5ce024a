//! Every error that programs can tell apart.
//!
//! The comment of a row and its cause are the first paragraph of its section on the page. `code` is the
//! status of gRPC; a row without one is said by the command line alone. GROUP and NODE in a remedy stand for
//! the group and the node that are meant. A reason is never renamed and never used for something else.

use super::{ErrorKind, StatusCode};

errors! {
    /// The address to listen on is taken.
    ADDRESS_IN_USE {
        cause: "another process listens there, often an older `quorate`",
        remedy: "stop that process, or listen on another port",
    }
    /// The address to listen on cannot be used on this machine.
    ADDRESS_UNAVAILABLE {
        cause: "it is not this machine's, or the port is below 1024 and the user may not open it",
        remedy: "listen on an address of this machine, such as 0.0.0.0:7300 for all, and a port above 1023",
    }
    /// A command of a `SubmitStream` was not handed on, because one before it failed.
    BEHIND_FAILURE {
        code: ABORTED,
        cause: "commands of one stream are applied in the order in which they were sent",
        remedy: "go on with the first command that failed, in a new stream",
    }
    /// The catalog refused a change for a reason without a code of its own.
    CATALOG_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "it does not fit with what the catalog holds",
        remedy: "change the request as the message says",
    }
    /// Another upgrade or reconfiguration of the group is in progress. Nothing was changed.
    CHANGE_IN_PROGRESS {
        code: FAILED_PRECONDITION,
        cause: "a reconfiguration cannot overlap with another change of the group's plugin or settings",
        remedy: "wait until `quorate group history GROUP` shows its outcome, or cancel it with \
            `quorate group upgrade GROUP --cancel`",
    }
    /// A command is larger than the group, or one gRPC message, allows.
    COMMAND_TOO_LARGE {
        code: INVALID_ARGUMENT,
        cause: "commands are copied to every replica and kept in the log",
        remedy: "send less at once, or raise `command_bytes_max` with `quorate group set`",
    }
    /// The configuration file or a `QUORATE_CONFIG_` variable cannot be used.
    CONFIG_INVALID {
        code: FAILED_PRECONDITION,
        cause: "it is not valid TOML, has an unknown or misspelt key, lacks one, or has a value that cannot \
            be",
        remedy: "correct what the message shows; `quorate serve --help` shows every key",
    }
    /// The time that the caller or the node allows was over. The request had no effect.
    DEADLINE_EXCEEDED {
        code: DEADLINE_EXCEEDED,
        cause: "the node or the group is slow or busy, or the time was short",
        remedy: "try again, or allow more time (`--timeout`)",
    }
    /// A file or standard input cannot be read, or a file cannot be written.
    FILE_FAILED {
        cause: "it does not exist, is not accessible or a folder, or its disk is full",
        remedy: "check the path and its permissions",
    }
    /// The upgrade cannot be finalized yet. The message names the nodes. Nothing was changed.
    FINALIZATION_BLOCKED {
        code: FAILED_PRECONDITION,
        cause: "every node must be reachable and run the new release, because it could not rejoin otherwise",
        remedy: "upgrade or start those nodes, or drain and remove those that are permanently lost",
    }
    /// Another process uses the data folder.
    FOLDER_IN_USE {
        cause: "one process at a time may open it",
        remedy: "stop the other `quorate`, or give this node a folder of its own",
    }
    /// The node has another data folder than the cluster knows it with, and is excluded.
    FOLDER_LOST {
        code: FAILED_PRECONDITION,
        cause: "without its own it does not know what it acknowledged and for whom it voted",
        remedy: "ask another node; start node NODE with the data folder it had, or with an empty one \
            and another number",
    }
    /// The data folder belongs to another node or cluster. Nothing in it was touched.
    FOLDER_OF_OTHER_NODE {
        cause: "a folder is bound to the cluster name and node number it was first used with",
        remedy: "give the node its own `folder`, or correct `cluster` and `node`; only a new node begins \
            with an empty folder",
    }
    /// The data folder has a format that this version does not read. Nothing in it was touched.
    FOLDER_OF_OTHER_VERSION {
        cause: "it was last used by a newer, or a much older, version of Quorate",
        remedy: "run the version that wrote it; never start the node with an empty folder instead",
    }
    /// The node runs in a copy of the data folder of another running node, and is excluded.
    FOLDER_RUNS_TWICE {
        code: FAILED_PRECONDITION,
        cause: "both would promise and vote as the same node",
        remedy: "ask another node; stop this process and remove its folder",
    }
    /// The data folder cannot be created, opened or read.
    FOLDER_UNUSABLE {
        cause: "it is a file, is not accessible to this user, is damaged, or its disk is full or read-only",
        remedy: "mend what the message names",
    }
    /// The group takes no commands, because too many have trapped in a row.
    GROUP_FROZEN {
        code: FAILED_PRECONDITION,
        cause: "the plugin may be broken",
        remedy: "see why in the log of the group's leader; then `quorate group upgrade GROUP \
            PLUGIN@VERSION` to a version that does not trap, or `quorate group unfreeze GROUP`",
    }
    /// No group has this name.
    GROUP_NOT_FOUND {
        code: NOT_FOUND,
        cause: "it was never created, was deleted, or this node has not heard of it yet",
        remedy: "list the groups with `quorate group list`",
    }
    /// The group's replica on this node cannot take requests yet.
    GROUP_NOT_READY {
        code: UNAVAILABLE,
        cause: "it is being created or started, or waits for its plugin",
        remedy: "try again in a moment, or ask another node",
    }
    /// The host itself failed.
    INTERNAL {
        code: INTERNAL,
        cause: "this is a defect of Quorate, or of the machine it runs on",
        remedy: "see this node's log, and report it",
    }
    /// A command of the command line was ended by a signal.
    INTERRUPTED {
        cause: "it was Ctrl-C, or SIGTERM or SIGHUP from another process",
        remedy: "start it again; `submit --lines` says where to go on",
    }
    /// A field of the request holds what it may not, or a needed one is missing.
    INVALID_ARGUMENT {
        code: INVALID_ARGUMENT,
        cause: "the request was put together wrongly",
        remedy: "correct what the message names",
    }
    /// A name is malformed.
    INVALID_NAME {
        code: INVALID_ARGUMENT,
        cause: "groups are named tenant/name and plugins tenant/name@version",
        remedy: "correct the name",
    }
    /// A change of a group's members is recorded and goes on.
    MEMBERS_CHANGING {
        cause: "a newcomer has much to catch up on, its node is down, or too few voters are alive",
        remedy: "see how far it is with `quorate group members list GROUP`",
    }
    /// The node holds no replica of the group that can do what is asked.
    MEMBER_NOT_FOUND {
        code: NOT_FOUND,
        cause: "it holds none, or a learner, which cannot lead",
        remedy: "list the members with `quorate group members list GROUP`; `quorate group members promote` \
            makes a learner a voter",
    }
    /// A group of this name exists already. It was not changed.
    NAME_TAKEN {
        code: ALREADY_EXISTS,
        cause: "it may come from an earlier request whose answer was lost",
        remedy: "see `quorate group describe`; choose another name, or delete that group",
    }
    /// The node is given no replicas.
    NODE_DRAINING {
        code: FAILED_PRECONDITION,
        cause: "an operator is emptying it with `quorate node drain`",
        remedy: "choose another node, or use it again with `quorate node activate NODE`",
    }
    /// The node cannot be removed.
    NODE_IN_USE {
        code: FAILED_PRECONDITION,
        cause: "it holds a replica of a group, or votes in the catalog",
        remedy: "move all that it holds with `quorate node drain NODE`, then remove it",
    }
    /// No node has this number.
    NODE_NOT_FOUND {
        code: NOT_FOUND,
        cause: "it never joined this cluster",
        remedy: "list the nodes with `quorate node list`",
    }
    /// `quorate node wait` timed out. The message names the cause. Do not restart the next node yet.
    NODE_NOT_READY {
        cause: "the node is down, or one of its replicas has failed or is still catching up",
        remedy: "check `quorate node status NODE` and the node's log, or allow more time with `--timeout`",
    }
    /// The node cannot read what the cluster writes, and is excluded.
    NODE_OUTDATED {
        code: FAILED_PRECONDITION,
        cause: "it went back to an older version after all nodes had run a newer one",
        remedy: "upgrade node NODE to the version of the others",
    }
    /// The node was removed from the cluster.
    NODE_REMOVED {
        code: FAILED_PRECONDITION,
        cause: "an operator has removed it, and its number is never used again",
        remedy: "stop node NODE; to have the machine back, start it with an empty data folder and another \
            number",
    }
    /// The group has no older version to go back to.
    NOTHING_TO_ROLL_BACK {
        code: FAILED_PRECONDITION,
        cause: "it was never upgraded, or every upgrade is rolled back",
        remedy: "see what it ran with `quorate group history GROUP`; `quorate group upgrade` takes any \
            version",
    }
    /// Fewer nodes can take a replica than the group is to have.
    NOT_ENOUGH_NODES {
        code: FAILED_PRECONDITION,
        cause: "each replica is on a node of its own, which has to run the group's engine",
        remedy: "start more nodes, or ask for fewer replicas (`--replicas`)",
    }
    /// The feature needs a finalized upgrade. Nothing was changed.
    NOT_FINALIZED {
        code: FAILED_PRECONDITION,
        cause: "the cluster writes no new format while the previous release may still be put back",
        remedy: "upgrade all nodes, then run `quorate cluster finalize`",
    }
    /// The node belongs to no cluster yet.
    NOT_FOUNDED {
        code: UNAVAILABLE,
        cause: "all nodes in `[[nodes]]` found a cluster together, so that no two of them ever found one \
            each",
        remedy: "start the nodes that the message names, and give all of them the same `[[nodes]]`",
    }
    /// This node does not lead the group.
    NOT_LEADER {
        code: UNAVAILABLE,
        cause: "only the leader of a group takes its commands, and a witness answers no queries either",
        remedy: "ask another node, or this one again when a leader is elected",
    }
    /// No majority of the group's replicas could be reached in time. The request had no effect.
    NO_QUORUM {
        code: UNAVAILABLE,
        cause: "half or more of the group's replicas cannot be reached",
        remedy: "bring back nodes that hold replicas of the group, until a majority of them runs",
    }
    /// No upgrade of the group is under way.
    NO_UPGRADE {
        code: FAILED_PRECONDITION,
        cause: "it is done, has failed, or was cancelled",
        remedy: "see what was asked for with `quorate group history GROUP`; `quorate group rollback GROUP` \
            goes back",
    }
    /// A web page of another site has called the node, or the call has a name for the node that it does not
    /// know.
    ORIGIN_REFUSED {
        code: PERMISSION_DENIED,
        cause: "browsers let any page call the nodes on its reader's machine and network",
        remedy: "call the node by an address of the cluster, or add the name to `hosts`, or the page to \
            `origins`, in `[http]` of its configuration",
    }
    /// Two nodes belong to different clusters of the same name, and refuse each other.
    OTHER_CLUSTER {
        code: FAILED_PRECONDITION,
        cause: "one has the other's address in its configuration",
        remedy: "correct the addresses in `[[nodes]]`; to move node NODE to this cluster, start it with an \
            empty data folder and a free number",
    }
    /// The answer of a command is lost. It may have been applied, may be applied later, or never.
    OUTCOME_UNKNOWN {
        code: ABORTED,
        cause: "the leader died, lost the lead, or was too slow while the command was on its way",
        remedy: "in a session, send it again with the same sequence number; otherwise query the group to \
            learn whether it was applied",
    }
    /// More is waiting than the node or the group allows.
    OVERLOADED {
        code: RESOURCE_EXHAUSTED,
        cause: "requests come in faster than they are done",
        remedy: "try again after a pause, and send less at a time",
    }
    /// The group, or its whole tenant, takes no commands and no queries for now.
    PAUSED {
        code: FAILED_PRECONDITION,
        cause: "somebody who may has paused it",
        remedy: "`quorate group resume` or `quorate tenant resume` has it go on; its sessions live on until then",
    }
    /// The token that was shown may not do this.
    PERMISSION_DENIED {
        code: PERMISSION_DENIED,
        cause: "a token has one role in one tenant, or in the cluster, and names of other tenants are refused \
            whether they exist or not",
        remedy: "use a token with the role that the message names, which an admin makes with `quorate token create`",
    }
    /// The file is a core WebAssembly module.
    PLUGIN_CORE_MODULE {
        code: INVALID_ARGUMENT,
        cause: "a plugin is a component",
        remedy: "build it with `quorate plugin build`, or wrap it with `wasm-tools component new`",
    }
    /// The source of a plugin could not be built.
    PLUGIN_DOES_NOT_BUILD {
        cause: "it has errors, or a tool that is needed is not installed",
        remedy: "correct the source, or install the tool as the message says",
    }
    /// The component is valid, but the engine does not compile it.
    PLUGIN_DOES_NOT_COMPILE {
        code: INVALID_ARGUMENT,
        cause: "it passes a limit of the engine, or uses what differs between machines, such as threads",
        remedy: "build it without what the message names",
    }
    /// The component answers no command, or cannot load what it has saved.
    PLUGIN_DOES_NOT_RUN {
        code: INVALID_ARGUMENT,
        cause: "it trapped at whatever it was tried with",
        remedy: "reject unknown commands instead of trapping; `quorate plugin check` tries it as a node does",
    }
    /// The component imports what no node offers, perhaps by a library.
    PLUGIN_FOREIGN_IMPORT {
        code: INVALID_ARGUMENT,
        cause: "a plugin imports nothing but `quorate:machine` and parts of WASI 0.2",
        remedy: "build it without that import; for Rust use the target wasm32-unknown-unknown, as `quorate \
            plugin build` does",
    }
    /// The plugin cannot be removed.
    PLUGIN_IN_USE {
        code: FAILED_PRECONDITION,
        cause: "a group runs it, is being upgraded to it, or may be rolled back to it",
        remedy: "keep this version, or first delete the group GROUP or upgrade it until it no longer needs the version",
    }
    /// The component did not do the same under different conditions; the message names the first such
    /// command.
    PLUGIN_NOT_DETERMINISTIC {
        code: INVALID_ARGUMENT,
        cause: "its replicas would differ",
        remedy: "let nothing depend on anything but the state, the parameters and the functions of the \
            host; a store machine keeps nothing in memory between commands",
    }
    /// No plugin is published as this `tenant/name@version`.
    PLUGIN_NOT_FOUND {
        code: NOT_FOUND,
        cause: "this version of it was never uploaded",
        remedy: "list the plugins with `quorate plugin list`, or upload it with `quorate plugin upload`",
    }
    /// The bytes are not valid WebAssembly.
    PLUGIN_NOT_WASM {
        code: INVALID_ARGUMENT,
        cause: "it is the wrong file, was damaged on its way, or needs a feature that plugins do not have",
        remedy: "upload the .wasm file that `quorate plugin build` writes",
    }
    /// The plugin did something else than its script says.
    PLUGIN_TEST_FAILED {
        cause: "one of them is wrong",
        remedy: "correct the plugin, or the script",
    }
    /// The component is larger than the node allows.
    PLUGIN_TOO_LARGE {
        code: INVALID_ARGUMENT,
        cause: "debug information and names make most of the size of large components",
        remedy: "build it with `quorate plugin build`, which leaves them out, or raise the limit on all \
            nodes",
    }
    /// The component is built against another version of the contract.
    PLUGIN_WRONG_VERSION {
        code: INVALID_ARGUMENT,
        cause: "the guest library is that of another release",
        remedy: "build it again with the guest library of the version that this cluster runs",
    }
    /// The component lacks an export, or has it with other types.
    PLUGIN_WRONG_WORLD {
        code: INVALID_ARGUMENT,
        cause: "it was built for none of the worlds of wit/machine.wit",
        remedy: "export a machine by the SDK of its language: in Go, `store.Export` in an init function",
    }
    /// The host failed during a query. The group's state is not touched.
    QUERY_FAILED {
        code: INTERNAL,
        cause: "it was the node's disk, its memory, or a query that ran for too long",
        remedy: "ask another node; see this node's log for the failure",
    }
    /// The tenant would have more than it may; what it has stays.
    QUOTA_EXCEEDED {
        code: RESOURCE_EXHAUSTED,
        cause: "an admin of the cluster has said how much the tenant may have",
        remedy: "try again once the tenant has deleted something, or an admin has raised the quota; `quorate tenant \
            describe` shows what is used and allowed; where it is a limit of a group, ask for less with `--limit`",
    }
    /// A group keeps its previous settings. The message names the cause.
    RECONFIGURATION_FAILED {
        cause: "the plugin does not start, or cannot save and load its state, under the new settings",
        remedy: "choose higher limits, or keep the group on its execution version",
    }
    /// The group was not recovered. It is as it was.
    RECOVERY_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "only a group that cannot help itself is recovered, by the survivor whose log is longest",
        remedy: "bring the lost nodes back, or name all that are left and ask again",
    }
    /// The replica on this node met a failure of the host and has stopped. The group goes on while a majority
    /// runs.
    REPLICA_FAILED {
        code: FAILED_PRECONDITION,
        cause: "it was the node's disk, its memory, damaged data, or a plugin that ran for too long",
        remedy: "ask another node; mend what this node's log says, and restart the node",
    }
    /// A query's request is larger than the group, or one gRPC message, allows.
    REQUEST_TOO_LARGE {
        code: INVALID_ARGUMENT,
        cause: "requests are copied into the plugin's memory",
        remedy: "send less at once, or raise `command_bytes_max` with `quorate group set`",
    }
    /// A reload was refused, and nothing was applied.
    RESTART_REQUIRED {
        code: FAILED_PRECONDITION,
        cause: "a changed key takes effect only when the node starts",
        remedy: "restart the node, or revert the keys that the message names and reload again",
    }
    /// The node has not reached the catalog for so long that it takes no tokens any more.
    RIGHTS_OUTDATED {
        code: UNAVAILABLE,
        cause: "a token that was revoked meanwhile would be taken for ever",
        remedy: "ask another node, and bring back the nodes that vote in the catalog",
    }
    /// The sequence number stands for another command of the session.
    SEQUENCE_REUSED {
        code: INVALID_ARGUMENT,
        cause: "two parts of a program use one session, or the count began anew",
        remedy: "give every command a number of its own, and each part of a program its own session",
    }
    /// The group has as many sessions as it may.
    SESSIONS_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "every replica keeps them in memory until they are closed or expire",
        remedy: "use one session for many commands, close unused ones, or raise \
            `sessions_max` with `quorate group set`",
    }
    /// The answer of this command is no longer kept.
    SESSION_ANSWERED {
        code: FAILED_PRECONDITION,
        cause: "the client has said that it has it, by an `answered_below` above its number",
        remedy: "do nothing if the request merely came late; else raise `answered_below` later",
    }
    /// The group has no such session.
    SESSION_EXPIRED {
        code: NOT_FOUND,
        cause: "it was closed, was not used for as long as its time-out, or never was",
        remedy: "an earlier attempt with this ticket may have been applied, so query the group before you submit \
            the command in a new session",
    }
    /// Too many answers of the session, or of all sessions of the group, wait for their client.
    SESSION_WINDOW_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "they are kept until the client says that it has them",
        remedy: "say which answers you have (`answered_below`), then try again, as the Rust client does",
    }
    /// The node is shutting down.
    SHUTTING_DOWN {
        code: UNAVAILABLE,
        cause: "it was told to stop",
        remedy: "ask another node",
    }
    /// No snapshot could be taken. The log is kept, and the next one is tried as it grows.
    SNAPSHOT_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the plugin could not save its state, or the host could not write it",
        remedy: "see the node's log; mend the plugin's `save`, or raise \
            `fuel_per_snapshot` with `quorate group set`",
    }
    /// A node cannot write to its disk, or has lost what was written, and takes no part.
    STORAGE_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the disk is broken, was taken away, or is read-only",
        remedy: "mend what the message says of the disk, and restart the node; ask another node until then",
    }
    /// The disk of a node is full, and the node takes no part.
    STORAGE_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "logs, states and snapshots need room on the disk",
        remedy: "make room on that disk, and the node goes on by itself; ask another one until then",
    }
    /// The disk of a node finishes no write, and the node takes no part until it does.
    STORAGE_STALLED {
        code: UNAVAILABLE,
        cause: "a disk that hangs without an error: storage behind a network, a controller that starts anew, \
            a volume that was throttled or suspended",
        remedy: "ask another node; see what the disk of this one waits for, and the node goes on by itself",
    }
    /// The tenant is not deleted: a group has its name, or runs one of its plugins.
    TENANT_IN_USE {
        code: FAILED_PRECONDITION,
        cause: "the group would lose its plugin, or have a name that somebody else may be given",
        remedy: "delete the group GROUP first",
    }
    /// No tenant has this name.
    TENANT_NOT_FOUND {
        code: NOT_FOUND,
        cause: "it was never created, or was deleted; names of groups may begin with it all the same",
        remedy: "list the tenants with `quorate tenant list`, or create it with `quorate tenant create`",
    }
    /// The node is spoken to over TLS alone, and the call came without.
    TLS_REQUIRED {
        code: FAILED_PRECONDITION,
        cause: "its configuration says so, since others could read along",
        remedy: "speak TLS: with `--authorities FILE` on the command line, `Client::connect_with_tls` in Rust, and \
            https:// for HTTP",
    }
    /// The token that was shown is of no use.
    TOKEN_INVALID {
        code: UNAUTHENTICATED,
        cause: "it was revoked, has expired, was cut or changed, or is one of another cluster",
        remedy: "show another one, which an admin makes with `quorate token create`",
    }
    /// The cluster serves only those who show a token, and none was shown.
    TOKEN_MISSING {
        code: UNAUTHENTICATED,
        cause: "somebody has secured the cluster",
        remedy: "show a token: in QUORATE_TOKEN or --token-file of the command line, in the header \
            `authorization: Bearer TOKEN` of HTTP and gRPC; an admin makes one with `quorate token create`",
    }
    /// No token has this number.
    TOKEN_NOT_FOUND {
        code: NOT_FOUND,
        cause: "it was revoked, or never made",
        remedy: "list the tokens with `quorate token list`",
    }
    /// The leadership of a group was not handed over; the message says what is in the way.
    TRANSFER_FAILED {
        code: FAILED_PRECONDITION,
        cause: "a leader is followed only by a voter with data that lives and lags little",
        remedy: "see who is alive and lags little with `quorate group describe GROUP`, and choose with \
            `--to`",
    }
    /// No node could be reached at the addresses that were given.
    UNREACHABLE {
        code: UNAVAILABLE,
        cause: "it is down, the address is wrong, or the network between does not let it through",
        remedy: "check that a node runs there, and the address (`--server` or `QUORATE_SERVER`); `quorate \
            dev` starts a node",
    }
    /// A version does not answer the group's commands as the one that runs, or could not take the state over.
    UPGRADE_DIFFERS {
        cause: "it was tried in a copy of the group, and the report names the first differences",
        remedy: "mend the plugin and upload it under a new version, or ask with --accept-differences",
    }
    /// The group goes on with its former version and state.
    UPGRADE_FAILED {
        cause: "the new version could not take over the state, or a node of the group cannot compile it",
        remedy: "upload a version that can, and upgrade to that",
    }
    /// The group cannot run this version.
    UPGRADE_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "a store machine cannot take over the state of a memory machine, nor the other way round",
        remedy: "choose a version of the same kind",
    }
    /// An upgrade is recorded and goes on.
    UPGRADE_UNDER_WAY {
        cause: "the nodes of the group's replicas fetch and compile the version first",
        remedy: "look again with `quorate group history GROUP`, wait longer (`--timeout`), or give up with \
            `quorate group upgrade GROUP --cancel`",
    }
    /// A version could not be tried in a copy of the group; the message says why.
    UPGRADE_UNVERIFIED {
        code: FAILED_PRECONDITION,
        cause: "the copy is made in memory, one at a time, of what the group did since its newest snapshot",
        remedy: "try again in a moment, after `quorate group snapshot GROUP` where the version has just \
            changed; or upgrade without --verify",
    }
    /// The bytes of an upload are not those that its header announced.
    UPLOAD_BROKEN {
        code: INVALID_ARGUMENT,
        cause: "the stream was cut, or the file changed while it was sent",
        remedy: "upload it again",
    }
    /// This version of the plugin is published already, with other bytes.
    VERSION_TAKEN {
        code: ALREADY_EXISTS,
        cause: "it never changes, and two builds of one source may differ",
        remedy: "upload it under a new version",
    }
}
