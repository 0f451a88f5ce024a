//! The table of all errors that programs can distinguish.
//!
//! A row's comment and its cause form the first paragraph of its section in `docs/reference/errors.md`.
//! `code` is the gRPC status code; only the command line reports a row without one. GROUP and NODE in a
//! remedy are placeholders for the affected group and node. A reason is never renamed or reused.

use super::{ErrorKind, StatusCode};

errors! {
    /// The listen address is already in use.
    ADDRESS_IN_USE {
        cause: "another process is listening on the address, often a `quorate` that was started earlier",
        remedy: "stop that process, or listen on another port",
    }
    /// The node cannot bind to the listen address.
    ADDRESS_UNAVAILABLE {
        cause: "the address does not belong to this machine, or the user lacks permission to bind to a port \
            below 1024",
        remedy: "listen on a local address, such as 0.0.0.0:7300 for all interfaces, and on a port above 1023",
    }
    /// More than one backed-up group history in the archive matches the request.
    ARCHIVE_AMBIGUOUS {
        cause: "several clusters share the archive, or the group was re-created or recovered and reused \
            indexes",
        remedy: "select one from `quorate backup list` with `--source-cluster ID`, `tenant/name~ID` or \
            `--epoch N`",
    }
    /// An object in the archive failed its integrity check.
    ARCHIVE_CORRUPT {
        cause: "the object was modified, truncated or renamed after it was written",
        remedy: "replace the object from a copy of the archive, or restore another point; `quorate backup \
            verify` lists all damage",
    }
    /// The credentials for the object store are missing, malformed or rejected.
    ARCHIVE_CREDENTIALS_INVALID {
        cause: "an object store needs explicit credentials with permission to access the archive",
        remedy: "pass `--credentials FILE`, or `--credentials instance` to use the cloud's metadata \
            service",
    }
    /// The archive uses a format that this release cannot read.
    ARCHIVE_FORMAT_UNSUPPORTED {
        cause: "a newer release of Quorate wrote it",
        remedy: "use the release that wrote the archive, or a newer one",
    }
    /// The archive's encryption key is missing or malformed.
    ARCHIVE_KEY_INVALID {
        cause: "archives are encrypted by default, with a key from `quorate backup key`",
        remedy: "pass the key file with `--key-file FILE`; for a new archive, create one with `quorate backup key \
            create FILE`",
    }
    /// The given key cannot decrypt the archive.
    ARCHIVE_KEY_MISMATCH {
        cause: "the archive was written with another key, or a tenant's key was used outside that tenant",
        remedy: "pass the archive's key with `--key-file FILE`; to change keys, start a new archive",
    }
    /// A key was given, but an object in the archive is not encrypted.
    ARCHIVE_NOT_ENCRYPTED {
        cause: "the archive was written with `--no-encryption`, or someone replaced the object",
        remedy: "pass `--no-encryption` only if you created the archive that way; otherwise do not trust the \
            object",
    }
    /// An object that a backup needs is not in the archive.
    ARCHIVE_OBJECT_MISSING {
        cause: "it was deleted, for example by a bucket lifecycle rule, or the archive was copied \
            incompletely",
        remedy: "replace the object from a copy of the archive, or restore another point that `quorate \
            backup list` shows",
    }
    /// The archive cannot be read or written.
    ARCHIVE_UNAVAILABLE {
        cause: "the directory or bucket does not exist, is full, or cannot be reached",
        remedy: "check the archive's location and the store, and repeat the command",
    }
    /// A backup did not finish. Earlier backups are not affected.
    BACKUP_INCOMPLETE {
        cause: "an export failed, ended early, or took more than a day",
        remedy: "fix the reported problem, and repeat the command",
    }
    /// The archive has no backup of the requested group, tenant or cluster.
    BACKUP_NOT_FOUND {
        cause: "it was never backed up to this archive, or its backups have expired",
        remedy: "check the name and the archive's location with `quorate backup list`",
    }
    /// The archive does not cover the requested time or index.
    BACKUP_POINT_NOT_COVERED {
        cause: "the point is before the oldest backup, after the newest, or in a period without log \
            archiving",
        remedy: "choose a time or index in a range that `quorate backup list` shows",
    }
    /// The keys of an atomic batch belong to different ranges. Nothing was changed.
    BATCH_CROSSES_RANGES {
        code: FAILED_PRECONDITION,
        cause: "a command is atomic only within one range, and a split can separate keys that shared a range",
        remedy: "send one batch for each range, or keep related data under one routing key",
    }
    /// A command in a `SubmitStream` was not submitted, because an earlier command failed.
    BEHIND_FAILURE {
        code: ABORTED,
        cause: "the commands of a stream are applied in the order in which they were sent",
        remedy: "open a new stream, and resume from the first command that failed",
    }
    /// The other plugin version may fail on the group's pending scheduled calls or callbacks. Nothing was changed.
    CALLS_PENDING {
        cause: "the version lacks their methods, or does not accept their arguments",
        remedy: "wait until they have run, or use a version that keeps their methods; with --accept-differences, they \
            fail until a later upgrade restores the methods",
    }
    /// The plugin did not retry or cancel a failing call.
    CALL_UNCHANGED {
        cause: "the plugin's SDK is older than release 0.5.0, or could not confirm that the caller has the publish role",
        remedy: "use a token with the publish role, and a plugin that is built with the current SDK; in Rust and Go, \
            the plugin also needs `operators`",
    }
    /// The catalog rejected a change, and no more specific reason applies.
    CATALOG_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "the change conflicts with the current state of the catalog",
        remedy: "correct the request as described in the error message",
    }
    /// Another upgrade or reconfiguration of the group is in progress. Nothing was changed.
    CHANGE_IN_PROGRESS {
        code: FAILED_PRECONDITION,
        cause: "a reconfiguration cannot overlap with another change of the group's plugin or settings",
        remedy: "wait until `quorate group history GROUP` shows its outcome, or cancel it with \
            `quorate group upgrade GROUP --cancel`",
    }
    /// A command exceeds the group's size limit or the maximum gRPC message size.
    COMMAND_TOO_LARGE {
        code: INVALID_ARGUMENT,
        cause: "commands are copied to every replica and kept in the log",
        remedy: "send smaller commands, or raise `command_bytes_max` with `quorate group set`",
    }
    /// The configuration file or a `QUORATE_CONFIG_` environment variable is invalid.
    CONFIG_INVALID {
        code: FAILED_PRECONDITION,
        cause: "the configuration has a TOML syntax error, an unknown or missing key, or an invalid value",
        remedy: "correct the reported setting; `quorate serve --help` lists all keys",
    }
    /// The group has reached its limit of consumers.
    CONSUMERS_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "every replica stores the position of each consumer",
        remedy: "delete an unused consumer with `quorate consumer delete`",
    }
    /// The group has no consumer with this name.
    CONSUMER_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the consumer was deleted or never created",
        remedy: "create it with `quorate consumer create`, or check the name with `quorate consumer list`",
    }
    /// The cursor or index is not in the group's history.
    CURSOR_UNKNOWN {
        code: FAILED_PRECONDITION,
        cause: "it belongs to another group, or to events that were lost in a restore or recovery",
        remedy: "restart a consumer without the cursor; otherwise, start a new watch, and then query the group's state",
    }
    /// The client's or the node's timeout expired. The request had no effect.
    DEADLINE_EXCEEDED {
        code: DEADLINE_EXCEEDED,
        cause: "the node or the group is slow or busy, or the timeout is too short",
        remedy: "try again, or increase the timeout (`--timeout`)",
    }
    /// A typed plugin's description cannot be read.
    DESCRIPTION_INVALID {
        cause: "the description is malformed, exceeds a limit, or has a format from a later release",
        remedy: "fix the definition that the message names, or use a later release of `quorate`",
    }
    /// A drain ended before the node was empty. Replicas that have moved stay on their new nodes.
    DRAIN_CANCELLED {
        cause: "an operator activated the node, or changed its use, during the drain",
        remedy: "drain the node again to move its remaining replicas",
    }
    /// The requested events are no longer retained.
    EVENTS_GONE {
        code: FAILED_PRECONDITION,
        cause: "they exceeded the group's retention time or size, or retention was not enabled throughout",
        remedy: "start a new watch, and then query the group's state; to prevent this, create a \
            consumer or extend the retention with `quorate group keep-events`",
    }
    /// The group does not retain events.
    EVENTS_NOT_RETAINED {
        code: FAILED_PRECONDITION,
        cause: "consumers and reading past events require retention, which is disabled by default",
        remedy: "enable it with `quorate group keep-events`",
    }
    /// A file or standard input cannot be read, or a file cannot be written.
    FILE_FAILED {
        cause: "the path does not exist, is not accessible or is a directory, or the disk is full",
        remedy: "check the path and its permissions",
    }
    /// The upgrade cannot be finalized yet. The message names the nodes. Nothing was changed.
    FINALIZATION_BLOCKED {
        code: FAILED_PRECONDITION,
        cause: "every node must be reachable and run the new release, because it could not rejoin otherwise",
        remedy: "upgrade or start those nodes, or drain and remove those that are permanently lost",
    }
    /// Another process is using the data directory.
    FOLDER_IN_USE {
        cause: "only one process at a time can open a data directory",
        remedy: "stop the other `quorate`, or give this node its own data directory",
    }
    /// The node is excluded from the cluster, because its data directory is not the one that it registered with.
    FOLDER_LOST {
        code: FAILED_PRECONDITION,
        cause: "without its original data directory, a node has no record of its votes and acknowledged writes",
        remedy: "try another node; start node NODE with its original data directory, or with an empty one and a \
            new node ID",
    }
    /// The data directory belongs to another node or cluster. It was not modified.
    FOLDER_OF_OTHER_NODE {
        cause: "a data directory is bound to the cluster name and node ID that it was first used with",
        remedy: "set `folder` to this node's own data directory, or correct `cluster` and `node`; only a new node \
            may start with an empty directory",
    }
    /// This version does not support the format of the data directory. The directory was not modified.
    FOLDER_OF_OTHER_VERSION {
        cause: "the data directory was last used by a newer, or a much older, version of Quorate",
        remedy: "run the version that wrote the data directory; never start the node with an empty directory \
            instead",
    }
    /// The node is excluded from the cluster, because it uses a copy of another running node's data directory.
    FOLDER_RUNS_TWICE {
        code: FAILED_PRECONDITION,
        cause: "both processes would vote and acknowledge writes as the same node",
        remedy: "try another node; stop this process and remove its copy of the data directory",
    }
    /// The data directory cannot be created, opened or read.
    FOLDER_UNUSABLE {
        cause: "the path is a file or is not accessible to this user, the data is corrupt, or the disk is full \
            or read-only",
        remedy: "check the data directory's path, permissions and free space; if its files are corrupt, see \
            \"Damaged files\" in docs/operate/trouble.md",
    }
    /// A node could not copy a group. No group was created.
    FORK_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the node could not export, replay or import the state",
        remedy: "correct the cause in the message, or copy the group with `quorate group fork`",
    }
    /// The node knows no fork (copy of a group) that matches this operation ID, request and token.
    FORK_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the request differs from the one that started the fork, or the fork's node has restarted",
        remedy: "check whether the new group exists, and otherwise start the fork again",
    }
    /// The group is frozen and rejects commands, because too many consecutive commands trapped.
    GROUP_FROZEN {
        code: FAILED_PRECONDITION,
        cause: "the plugin may have a bug",
        remedy: "find the cause in the log of the leader's node; then deploy a fix with `quorate group upgrade \
            GROUP PLUGIN@VERSION`, or run `quorate group unfreeze GROUP`",
    }
    /// The group does not exist.
    GROUP_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the group was never created, was deleted, or is not yet known to this node",
        remedy: "list the groups with `quorate group list`; `--all` includes those that can be undeleted",
    }
    /// The group's replica on this node is not ready to serve requests.
    GROUP_NOT_READY {
        code: UNAVAILABLE,
        cause: "the replica is being created, started or closed, or is waiting for its plugin",
        remedy: "try again in a moment, or try another node",
    }
    /// The group cannot store another idempotency key.
    IDEMPOTENCY_KEYS_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "keys are never evicted before their retention time ends, because a retry would then be \
            applied again",
        remedy: "wait for keys to expire, or raise `idempotency_keys_max` and `idempotency_bytes_max` with \
            `quorate group set`",
    }
    /// The idempotency key was already used for a different command.
    IDEMPOTENCY_KEY_REUSED {
        code: INVALID_ARGUMENT,
        cause: "a retry must contain exactly the bytes of the first attempt, and have the same caller if the \
            plugin imports `caller`",
        remedy: "to retry, repeat the first attempt exactly; a new key would apply the command again, so use one \
            only for a new command",
    }
    /// A node refused the state that a restore or fork uploaded. No existing group was changed.
    IMPORT_INVALID {
        code: INVALID_ARGUMENT,
        cause: "the state is malformed, exceeds the new group's limits, or cannot be loaded by the plugin",
        remedy: "raise the limit that the message names with `--limit`, or restore another index",
    }
    /// A node could not write the state that a restore or fork uploaded. No existing group was changed.
    IMPORT_NOT_STORED {
        code: FAILED_PRECONDITION,
        cause: "the node's disk is full or failing, or the import was aborted during the upload",
        remedy: "check the node's log and free disk space, and run the command again",
    }
    /// The plugin did not run a command of `quorate table import`.
    IMPORT_REFUSED {
        cause: "the plugin is older than release 0.5.0, could not confirm that the caller has the publish role, \
            trapped on a row, or is being upgraded",
        remedy: "wait until all ranges run one version, use a token with the publish role, and upgrade the group to the current `kv`, or to a plugin that is \
            built with the current SDK; in Rust and Go, the plugin also needs `operators`",
    }
    /// An internal error occurred.
    INTERNAL {
        code: INTERNAL,
        cause: "this is a bug in Quorate, or a fault of the machine that it runs on",
        remedy: "check this node's log, and report the error",
    }
    /// A CLI command was interrupted by a signal.
    INTERRUPTED {
        cause: "the process received Ctrl-C, SIGTERM or SIGHUP",
        remedy: "run the command again; `submit --lines` reports where to resume",
    }
    /// A request field has an invalid value, or a required field is missing.
    INVALID_ARGUMENT {
        code: INVALID_ARGUMENT,
        cause: "the request is malformed",
        remedy: "correct the argument named in the error message",
    }
    /// A name is malformed.
    INVALID_NAME {
        code: INVALID_ARGUMENT,
        cause: "groups are named tenant/name and plugins tenant/name@version",
        remedy: "correct the name",
    }
    /// No issuer has this name.
    ISSUER_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the issuer was deleted, was replaced by one with another URL, or never existed",
        remedy: "list the issuers with `quorate issuer list`",
    }
    /// The request has no routing key. It had no effect.
    KEY_REQUIRED {
        code: INVALID_ARGUMENT,
        cause: "the group is sharded, and the routing key selects the range",
        remedy: "pass a routing key: `--key` on the command line, `?key=` over HTTP, or `route` over gRPC",
    }
    /// A split or merge stopped at a key whose state is too large to move. Both ranges keep serving.
    KEY_TOO_LARGE_TO_MOVE {
        code: FAILED_PRECONDITION,
        cause: "all state of one routing key must move in a single slice",
        remedy: "reduce the key's state, split above the key, or raise `changed_bytes_per_migration_max` \
            with `quorate group set`",
    }
    /// A membership change was accepted and is still in progress.
    MEMBERS_CHANGING {
        cause: "a new replica is still catching up, its node is down, or too few voters are available",
        remedy: "check the progress with `quorate group members list GROUP`",
    }
    /// The node has no replica of the group that is eligible for this operation.
    MEMBER_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the node is not a member of the group, or its replica is a learner, which cannot become the \
            leader",
        remedy: "list the members with `quorate group members list GROUP`; `quorate group members promote` \
            makes a learner a voter",
    }
    /// A group with this name already exists. It was not changed.
    NAME_TAKEN {
        code: ALREADY_EXISTS,
        cause: "the group may have been created by an earlier request whose response was lost",
        remedy: "inspect the group with `quorate group describe`; to change its plugin, use `quorate group upgrade`; \
            otherwise choose another name, or delete that group",
    }
    /// The node is draining and accepts no new replicas.
    NODE_DRAINING {
        code: FAILED_PRECONDITION,
        cause: "an operator ran `quorate node drain` for the node",
        remedy: "choose another node, or reactivate this one with `quorate node activate NODE`",
    }
    /// The node cannot be removed.
    NODE_IN_USE {
        code: FAILED_PRECONDITION,
        cause: "the node still hosts a replica of a group, or is a catalog voter",
        remedy: "move its replicas with `quorate node drain NODE`, then remove the node; if the drain finds no node for a \
            replica, add a node first",
    }
    /// No node has this ID.
    NODE_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the node never joined this cluster",
        remedy: "list the nodes with `quorate node list`",
    }
    /// `quorate node wait` timed out. The message names the cause. Do not restart the next node yet.
    NODE_NOT_READY {
        cause: "the node is down, or one of its replicas has failed or is still catching up",
        remedy: "check `quorate node status NODE` and the node's log, or allow more time with `--timeout`",
    }
    /// The node is excluded from the cluster, because it does not support the cluster's data formats.
    NODE_OUTDATED {
        code: FAILED_PRECONDITION,
        cause: "the node was downgraded after all nodes had run a newer version",
        remedy: "upgrade node NODE to the version that the other nodes run",
    }
    /// The node was removed from the cluster.
    NODE_REMOVED {
        code: FAILED_PRECONDITION,
        cause: "an operator removed the node, and node IDs are never reused",
        remedy: "stop node NODE; to add the machine again, start it with an empty data directory and a new node \
            ID",
    }
    /// The group has no previous plugin version to roll back to.
    NOTHING_TO_ROLL_BACK {
        code: FAILED_PRECONDITION,
        cause: "the group was never upgraded, or all its upgrades have been rolled back",
        remedy: "list earlier versions with `quorate group history GROUP`; `quorate group upgrade` accepts any \
            version",
    }
    /// There are fewer eligible nodes than requested replicas.
    NOT_ENOUGH_NODES {
        code: FAILED_PRECONDITION,
        cause: "each replica needs a separate node that runs the group's engine",
        remedy: "start more nodes, or request fewer replicas (`--replicas`)",
    }
    /// The feature is unavailable until the cluster's rolling upgrade is finalized. Nothing was changed.
    NOT_FINALIZED {
        code: FAILED_PRECONDITION,
        cause: "the cluster writes no new formats while it can still be rolled back to the previous release",
        remedy: "upgrade all nodes, then run `quorate cluster finalize`",
    }
    /// The node has not bootstrapped or joined a cluster yet.
    NOT_FOUNDED {
        code: UNAVAILABLE,
        cause: "bootstrap requires all nodes in `[[nodes]]`, so that they cannot form separate clusters",
        remedy: "start the nodes named in the error message, and configure the same `[[nodes]]` on all of them",
    }
    /// This node is not the group's leader.
    NOT_LEADER {
        code: UNAVAILABLE,
        cause: "only the leader of a group accepts commands, and a witness does not serve queries either",
        remedy: "try another node, or retry after a leader is elected",
    }
    /// The group is not sharded.
    NOT_SHARDED {
        code: FAILED_PRECONDITION,
        cause: "only a sharded group has ranges",
        remedy: "run `quorate group shard GROUP` first",
    }
    /// A quorum of the group's replicas could not be reached in time. The request had no effect.
    NO_QUORUM {
        code: UNAVAILABLE,
        cause: "half or more of the group's replicas cannot be reached",
        remedy: "bring back the group's nodes until a majority of its replicas is running",
    }
    /// The group's data cannot be read as tables.
    NO_TABLES {
        code: FAILED_PRECONDITION,
        cause: "only typed plugins and `kv` store their data in a layout that Quorate knows",
        remedy: "use the plugin's own queries, with `quorate query GROUP REQUEST`",
    }
    /// The group has no upgrade in progress.
    NO_UPGRADE {
        code: FAILED_PRECONDITION,
        cause: "any earlier upgrade has completed, failed or been canceled",
        remedy: "list upgrades with `quorate group history GROUP`; to undo a completed one, run `quorate group \
            rollback GROUP`",
    }
    /// The `Origin` or `Host` header of an HTTP request is not allowed.
    ORIGIN_REFUSED {
        code: PERMISSION_DENIED,
        cause: "without this check, any web page could call nodes on its visitor's machine or network",
        remedy: "use one of the cluster's addresses, or add the host name to `hosts` or the origin to `origins` \
            in the `[http]` section of the node's configuration",
    }
    /// Two nodes belong to different clusters with the same name, and reject each other's connections.
    OTHER_CLUSTER {
        code: FAILED_PRECONDITION,
        cause: "a node's configuration lists the address of a node in another cluster",
        remedy: "correct the addresses in `[[nodes]]`; to move node NODE to this cluster, start it with an empty \
            data directory and an unused node ID",
    }
    /// Holding, releasing or dropping a group's messages did not finish. Some ranges may have made the change.
    OUTBOX_CHANGE_INCOMPLETE {
        code: FAILED_PRECONDITION,
        cause: "a range has no reachable leader, or a split or merge is stuck",
        remedy: "find the cause with `quorate cluster problems`, and then repeat the request",
    }
    /// The command sends messages, and the group has too many pending ones. The command had no effect.
    OUTBOX_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "a receiver has stopped, or runs messages more slowly than they are sent",
        remedy: "retry later; `quorate group outbox` shows each receiver's backlog and its obstacle",
    }
    /// The response to a command was lost. The command may have been applied, may be applied later, or may never be
    /// applied.
    OUTCOME_UNKNOWN {
        code: ABORTED,
        cause: "the leader failed, lost its leadership or was too slow while the command was in flight",
        remedy: "in a session, retry with the same sequence number; otherwise query the group to find out whether \
            the command was applied",
    }
    /// The node or the group has too many pending requests.
    OVERLOADED {
        code: RESOURCE_EXHAUSTED,
        cause: "requests are arriving faster than they can be processed",
        remedy: "retry with backoff, and send fewer concurrent requests",
    }
    /// The group or its tenant is paused, and rejects commands and queries.
    PAUSED {
        code: FAILED_PRECONDITION,
        cause: "an authorized user paused the group or its tenant",
        remedy: "run `quorate group resume` or `quorate tenant resume`; sessions do not expire during the pause",
    }
    /// The token does not have permission for this operation.
    PERMISSION_DENIED {
        code: PERMISSION_DENIED,
        cause: "a token has one role, in one tenant or cluster-wide; access to another tenant's resources is \
            denied whether or not they exist",
        remedy: "use a token with the required role; an admin can create one with `quorate token create`",
    }
    /// The drain is recorded, but no further replica moves while the placement driver is paused.
    PLACEMENT_PAUSED {
        cause: "an operator has paused the placement driver",
        remedy: "run `quorate placement resume`, or wait for the pause to expire",
    }
    /// The file is a core WebAssembly module.
    PLUGIN_CORE_MODULE {
        code: INVALID_ARGUMENT,
        cause: "a plugin must be a WebAssembly component",
        remedy: "build it with `quorate plugin build`, or wrap it with `wasm-tools component new`",
    }
    /// The plugin failed to build.
    PLUGIN_DOES_NOT_BUILD {
        cause: "the source code has errors, or a required tool is not installed",
        remedy: "fix the source code, or install the tool named in the error message",
    }
    /// The component is valid, but the engine failed to compile it.
    PLUGIN_DOES_NOT_COMPILE {
        code: INVALID_ARGUMENT,
        cause: "the component exceeds an engine limit, or uses a nondeterministic feature such as threads",
        remedy: "rebuild the plugin without the feature named in the error message",
    }
    /// The component traps on every command, or cannot load its own saved state.
    PLUGIN_DOES_NOT_RUN {
        code: INVALID_ARGUMENT,
        cause: "the plugin trapped during its trial run",
        remedy: "reject unknown commands instead of trapping; `quorate plugin check` runs the same checks as a \
            node",
    }
    /// The component has an unsupported import, possibly from a dependency.
    PLUGIN_FOREIGN_IMPORT {
        code: INVALID_ARGUMENT,
        cause: "a plugin can import only `quorate:machine` and a subset of WASI 0.2",
        remedy: "build it without that import; for Rust use the target wasm32-unknown-unknown, as `quorate \
            plugin build` does",
    }
    /// The plugin cannot be removed.
    PLUGIN_IN_USE {
        code: FAILED_PRECONDITION,
        cause: "a group runs this version, is being upgraded to it, or may be rolled back to it",
        remedy: "keep this version, or first delete the group GROUP or upgrade it until it no longer needs the version",
    }
    /// The component produced different results for the same commands. The message names the first command that
    /// differed.
    PLUGIN_NOT_DETERMINISTIC {
        code: INVALID_ARGUMENT,
        cause: "the replicas of a nondeterministic plugin would diverge",
        remedy: "make results depend only on the state, the parameters and host functions; a store machine must \
            not keep data in memory between commands",
    }
    /// No plugin is published as this `tenant/name@version`.
    PLUGIN_NOT_FOUND {
        code: NOT_FOUND,
        cause: "this plugin version was never uploaded, or was removed",
        remedy: "list the plugins with `quorate plugin list`, or upload it with `quorate plugin upload`",
    }
    /// The command works only with a typed plugin: one that describes its methods with JSON Schemas.
    PLUGIN_NOT_TYPED {
        cause: "the plugin did not answer the query `$describe` with a description",
        remedy: "use `quorate submit` and `quorate query`, or create a typed plugin with `quorate plugin new --typed`",
    }
    /// The file is not valid WebAssembly.
    PLUGIN_NOT_WASM {
        code: INVALID_ARGUMENT,
        cause: "the wrong file was given, or the file was corrupted in transit or needs an unsupported \
            WebAssembly feature",
        remedy: "upload the .wasm file that `quorate plugin build` writes",
    }
    /// The plugin's behavior does not match its test script.
    PLUGIN_TEST_FAILED {
        cause: "either the plugin or the script has a bug",
        remedy: "fix the plugin or the script",
    }
    /// The component exceeds the node's plugin size limit.
    PLUGIN_TOO_LARGE {
        code: INVALID_ARGUMENT,
        cause: "debug information accounts for most of the size of large components",
        remedy: "build it with `quorate plugin build`, which strips debug information, or raise \
            `plugin_bytes_max` on all nodes",
    }
    /// The component was built against a different version of the WIT contract.
    PLUGIN_WRONG_VERSION {
        code: INVALID_ARGUMENT,
        cause: "the guest SDK is from a different release",
        remedy: "rebuild the plugin with the guest SDK of the release that this cluster runs",
    }
    /// A required export of the component is missing or has the wrong type.
    PLUGIN_WRONG_WORLD {
        code: INVALID_ARGUMENT,
        cause: "the component implements none of the worlds in wit/machine.wit",
        remedy: "export a state machine with the SDK for your language: in Go, call `store.Export` in an init \
            function",
    }
    /// A query failed because of a fault of the node rather than of the plugin. The group's state is
    /// unchanged.
    QUERY_FAILED {
        code: INTERNAL,
        cause: "the node had a disk or memory failure, or the query ran for too long",
        remedy: "try another node; check this node's log for the cause",
    }
    /// The request would exceed a quota or rate limit of the tenant. Existing resources are not affected.
    QUOTA_EXCEEDED {
        code: RESOURCE_EXHAUSTED,
        cause: "a cluster admin has set quotas for the tenant",
        remedy: "try again after the tenant has reduced its usage or an admin has raised the quota; `quorate \
            tenant describe` shows usage and quotas; if the quota caps a group limit, request a lower value \
            with `--limit`",
    }
    /// The key is being moved to another range. The request had no effect.
    RANGE_MOVING {
        code: UNAVAILABLE,
        cause: "a split or merge makes one slice of keys unavailable at a time",
        remedy: "retry shortly; if the error persists, check both ranges with `quorate group ranges GROUP`",
    }
    /// The request must name one range of the sharded group. It had no effect.
    RANGE_REQUIRED {
        code: FAILED_PRECONDITION,
        cause: "each range has its own log, members, leader and sessions",
        remedy: "use a range name from `quorate group ranges GROUP`",
    }
    /// A reconfiguration failed, so the group keeps its previous settings. The message names the cause.
    RECONFIGURATION_FAILED {
        cause: "the plugin does not start, or cannot save and load its state, under the new settings",
        remedy: "choose higher limits, or keep the group on its execution version",
    }
    /// The group was not recovered, and is unchanged.
    RECOVERY_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "recovery is allowed only after quorum loss, and must run on the surviving replica with the \
            longest log",
        remedy: "bring the lost nodes back, or try again with a list of all surviving nodes",
    }
    /// A replay produced a different result than the cluster recorded.
    REPLAY_DIVERGED {
        cause: "this machine's engine runs the plugin differently, or the exporting replica had diverged",
        remedy: "replay with the cluster's release, operating system and architecture, or choose another \
            point",
    }
    /// An archived history cannot be replayed.
    REPLAY_FAILED {
        cause: "the plugin cannot load the archived state, or this machine lacks memory or temporary disk \
            space",
        remedy: "fix the reported problem, and repeat the command",
    }
    /// The replica on this node stopped after a fault of the node, such as a disk error. The group remains
    /// available while it has a quorum.
    REPLICA_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the node had a disk or memory failure, its data is corrupt, or the plugin ran for too long",
        remedy: "try another node; fix the problem reported in this node's log, and restart the node",
    }
    /// A query exceeds the group's size limit or the maximum gRPC message size.
    REQUEST_TOO_LARGE {
        code: INVALID_ARGUMENT,
        cause: "requests are copied into the plugin's memory",
        remedy: "send smaller queries, or raise `command_bytes_max` with `quorate group set`",
    }
    /// A split or merge ended before it reached its goal. Both ranges keep serving.
    RESHARDING_FAILED {
        code: ABORTED,
        cause: "it was stopped, or the plugin failed to release or adopt a slice",
        remedy: "check the plugin with `quorate plugin test --resharding`, then split or merge again",
    }
    /// The command line stopped waiting for a split or merge that made no progress.
    RESHARDING_IN_PROGRESS {
        cause: "the operation continues in the background, and needs a leader in both ranges",
        remedy: "check it with `quorate group ranges GROUP`, or end it with `quorate group stop-resharding GROUP`",
    }
    /// The split or merge cannot start. Nothing was changed.
    RESHARDING_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "the message names the obstacle, which can be the border, the plugin, too few nodes or another change",
        remedy: "check the borders and the changes in progress with `quorate group ranges GROUP`, and the nodes with \
            `quorate node list`",
    }
    /// A reload of the node's configuration was refused, and nothing was applied.
    RESTART_REQUIRED {
        code: FAILED_PRECONDITION,
        cause: "a changed key takes effect only when the node starts",
        remedy: "restart the node, or revert the keys that the message names and reload again",
    }
    /// Some groups were not restored. Each group is restored either completely or not at all.
    RESTORE_INCOMPLETE {
        cause: "their backups cannot be read, or the cluster refused them",
        remedy: "fix the reported problems and repeat the command with the same options",
    }
    /// The backup cannot be restored as requested.
    RESTORE_REFUSED {
        cause: "the request conflicts with the backup or with the contents of the target cluster",
        remedy: "change the request as the message describes",
    }
    /// The node rejects all tokens, because it has been unable to refresh its permissions from the catalog for too
    /// long.
    RIGHTS_OUTDATED {
        code: UNAVAILABLE,
        cause: "with stale permissions, the node would accept revoked tokens indefinitely",
        remedy: "try another node, and bring the catalog's voters back online",
    }
    /// `quorate table import` found bad rows. Unless it was a dry run, it imported all others.
    ROWS_REFUSED {
        cause: "a row does not fit the table, or conflicts with another row",
        remedy: "correct the rows and run the import again, which skips the rows that the table already has",
    }
    /// The table has no row with this key.
    ROW_NOT_FOUND {
        cause: "the row does not exist, or belongs to another routing key",
        remedy: "pass the row's routing key with `--key`, or search all routing keys with `quorate table scan \
            GROUP TABLE --prefix KEY`",
    }
    /// The sequence number was already used for a different command in this session.
    SEQUENCE_REUSED {
        code: INVALID_ARGUMENT,
        cause: "two callers or two parts of a program share a session, or the sequence counter was reset",
        remedy: "use a unique sequence number for each command, and a separate session for each part of the \
            program",
    }
    /// The group has reached its session limit.
    SESSIONS_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "every replica keeps sessions in memory until they are closed or expire",
        remedy: "use one session for many commands, close unused ones, or raise \
            `sessions_max` with `quorate group set`",
    }
    /// The reply to this command is no longer stored.
    SESSION_ANSWERED {
        code: FAILED_PRECONDITION,
        cause: "the client acknowledged the reply by sending an `answered_below` greater than the command's \
            sequence number",
        remedy: "ignore this error for a delayed duplicate request; otherwise advance `answered_below` only after \
            receiving the reply",
    }
    /// The group has no such session.
    SESSION_EXPIRED {
        code: NOT_FOUND,
        cause: "the session was closed, expired after its idle timeout, or never existed",
        remedy: "an earlier attempt with this ticket may have been applied, so query the group before you submit \
            the command in a new session",
    }
    /// The session, or the group as a whole, has too many unacknowledged replies.
    SESSION_WINDOW_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "replies are stored until the client acknowledges them",
        remedy: "acknowledge received replies with `answered_below`, then try again; the Rust client does this \
            automatically",
    }
    /// The node is shutting down.
    SHUTTING_DOWN {
        code: UNAVAILABLE,
        cause: "the node received a request to stop",
        remedy: "try another node",
    }
    /// The snapshot failed. The log is retained, and the snapshot is retried as the log grows.
    SNAPSHOT_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the plugin could not save its state or load what it saved, or the host could not write it",
        remedy: "find the call and its limit with `quorate group logs --traps`, or else in the node's log; fix the plugin's \
            `save` or `load`, or use `quorate group set` to raise `fuel_per_snapshot`, `memory_bytes_max` or \
            `snapshot_bytes_max`",
    }
    /// The node is unavailable, because it cannot write to its disk or has lost written data.
    STORAGE_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the disk has failed, was detached, or is read-only",
        remedy: "fix the reported disk problem, and restart the node; use another node until then",
    }
    /// The node is unavailable, because its disk is full.
    STORAGE_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "logs, states and snapshots need free disk space",
        remedy: "free up disk space, and the node resumes automatically; use another node until then",
    }
    /// The node is unavailable until its stalled disk writes complete.
    STORAGE_STALLED {
        code: UNAVAILABLE,
        cause: "a disk can hang without an error, for example with network storage, a controller reset, or a \
            throttled or suspended volume",
        remedy: "try another node, and check this node's disk; the node resumes automatically when the disk \
            responds",
    }
    /// The command emits events, and the group has no space to retain them.
    STREAM_FULL {
        code: RESOURCE_EXHAUSTED,
        cause: "unacknowledged events are never removed, and they have reached `event_retention_bytes_max`",
        remedy: "find the slow consumer with `quorate consumer list`, and let it catch up, skip its events or \
            delete it",
    }
    /// The table or index does not exist.
    TABLE_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the group's current plugin does not declare it",
        remedy: "list the tables and indexes with `quorate table list GROUP`",
    }
    /// The tenant cannot be deleted, because a group belongs to it or runs one of its plugins.
    TENANT_IN_USE {
        code: FAILED_PRECONDITION,
        cause: "the group would lose its plugin, or its tenant name could be assigned to a new owner",
        remedy: "delete the group GROUP first",
    }
    /// The tenant does not exist.
    TENANT_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the tenant was never created, or was deleted; group names can have this prefix even without a \
            tenant",
        remedy: "list the tenants with `quorate tenant list`, or create it with `quorate tenant create`",
    }
    /// The node requires TLS, but the request was sent in plaintext.
    TLS_REQUIRED {
        code: FAILED_PRECONDITION,
        cause: "the node is configured to reject unencrypted connections",
        remedy: "connect with TLS: use `--authorities FILE` on the command line, `Client::connect_with_tls` in \
            Rust, or https:// for HTTP",
    }
    /// The token is invalid.
    TOKEN_INVALID {
        code: UNAUTHENTICATED,
        cause: "the token was revoked, has expired, was truncated or altered, or belongs to another cluster",
        remedy: "use a valid token; an admin can create one with `quorate token create`",
    }
    /// The cluster requires authentication, but the request has no token.
    TOKEN_MISSING {
        code: UNAUTHENTICATED,
        cause: "token authentication is enabled for the cluster",
        remedy: "pass a token with QUORATE_TOKEN or --token-file on the command line, or in the `authorization: \
            Bearer TOKEN` header for HTTP and gRPC; an admin can create one with `quorate token create`",
    }
    /// No token has this ID.
    TOKEN_NOT_FOUND {
        code: NOT_FOUND,
        cause: "the token was revoked, or never existed",
        remedy: "list the tokens with `quorate token list`",
    }
    /// The leadership transfer failed. The message names the cause.
    TRANSFER_FAILED {
        code: FAILED_PRECONDITION,
        cause: "the new leader must be a voting data replica that is reachable and has little replication lag",
        remedy: "check the replicas' health and lag with `quorate group describe GROUP`, and choose a target with \
            `--to`",
    }
    /// A deleted group cannot be undeleted.
    UNDELETE_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "another group has had its name since the deletion",
        remedy: "copy its data with `quorate group fork TENANT/NAME~ID NEW_NAME`",
    }
    /// No node could be reached at the given addresses.
    UNREACHABLE {
        code: UNAVAILABLE,
        cause: "the node is down, the address is wrong, or the network is blocking the connection",
        remedy: "check the address (`--server` or `QUORATE_SERVER`) and that the node is running; `quorate dev` \
            starts a local node",
    }
    /// Upgrade verification found that the new version gives different results from the current one, has breaking
    /// changes, or cannot migrate the state.
    UPGRADE_DIFFERS {
        cause: "the new version was tested on a copy of the group, and the report lists the first differences",
        remedy: "fix the plugin and upload it as a new version, or pass --accept-differences",
    }
    /// The upgrade failed. The group keeps its previous plugin version and state.
    UPGRADE_FAILED {
        cause: "the new version failed to load or migrate the state, or one of the group's nodes cannot compile \
            it",
        remedy: "fix the plugin, upload it as a new version, and upgrade again",
    }
    /// The group cannot run this plugin version.
    UPGRADE_REFUSED {
        code: FAILED_PRECONDITION,
        cause: "an upgrade cannot change a memory machine into a store machine, or the reverse",
        remedy: "choose a version of the same kind",
    }
    /// An upgrade was accepted and is still in progress.
    UPGRADE_UNDER_WAY {
        cause: "the group's nodes must first fetch and compile the new version",
        remedy: "check the progress with `quorate group history GROUP`, wait longer (`--timeout`), or cancel with \
            `quorate group upgrade GROUP --cancel`",
    }
    /// Upgrade verification could not run. The message names the cause.
    UPGRADE_UNVERIFIED {
        code: FAILED_PRECONDITION,
        cause: "verifications run one at a time, and replay the commands since the latest snapshot on an \
            in-memory copy of the group",
        remedy: "try again in a moment, or upgrade without --verify",
    }
    /// The uploaded data does not match the upload's header.
    UPLOAD_BROKEN {
        code: INVALID_ARGUMENT,
        cause: "the stream was interrupted, or the file changed during the upload",
        remedy: "upload the plugin again",
    }
    /// This plugin version is already published with different content.
    VERSION_TAKEN {
        code: ALREADY_EXISTS,
        cause: "published versions are immutable, and two builds of the same source can differ",
        remedy: "upload it under a new version",
    }
    /// The range does not own the routing key. The request had no effect.
    WRONG_RANGE {
        code: FAILED_PRECONDITION,
        cause: "a split or merge has moved the key, or the request named the wrong range",
        remedy: "send the request to GROUP, which selects the range by the key",
    }
}
