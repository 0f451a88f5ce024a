//! The reasons of errors, and what stands beside them. Programs name them by constant or by text.

use quorate_client::reason;

macro_rules! constants {
    ($($name:ident)+) => { [$((stringify!($name), reason::$name)),+] };
}

#[test]
fn every_released_reason_is_still_one() {
    let released = constants! {
        ADDRESS_IN_USE ADDRESS_UNAVAILABLE BEHIND_FAILURE CATALOG_REFUSED COMMAND_TOO_LARGE CONFIG_INVALID
        DEADLINE_EXCEEDED FILE_FAILED FOLDER_IN_USE FOLDER_LOST FOLDER_OF_OTHER_NODE FOLDER_OF_OTHER_VERSION
        FOLDER_RUNS_TWICE FOLDER_UNUSABLE GROUP_FROZEN GROUP_NOT_FOUND GROUP_NOT_READY INTERNAL INTERRUPTED
        INVALID_ARGUMENT INVALID_NAME MEMBERS_CHANGING MEMBER_NOT_FOUND NAME_TAKEN NODE_DRAINING NODE_IN_USE
        NODE_NOT_FOUND NODE_OUTDATED NODE_REMOVED NOTHING_TO_ROLL_BACK NOT_ENOUGH_NODES NOT_FOUNDED
        NOT_LEADER NO_QUORUM NO_UPGRADE ORIGIN_REFUSED OTHER_CLUSTER OUTCOME_UNKNOWN OVERLOADED PAUSED
        PERMISSION_DENIED PLUGIN_CORE_MODULE PLUGIN_DOES_NOT_BUILD PLUGIN_DOES_NOT_COMPILE
        PLUGIN_DOES_NOT_RUN PLUGIN_FOREIGN_IMPORT PLUGIN_IN_USE PLUGIN_NOT_DETERMINISTIC PLUGIN_NOT_FOUND
        PLUGIN_NOT_WASM PLUGIN_TEST_FAILED PLUGIN_TOO_LARGE PLUGIN_WRONG_VERSION PLUGIN_WRONG_WORLD
        QUERY_FAILED QUOTA_EXCEEDED RECOVERY_REFUSED REPLICA_FAILED REQUEST_TOO_LARGE RIGHTS_OUTDATED
        SEQUENCE_REUSED SESSIONS_FULL SESSION_ANSWERED SESSION_EXPIRED SESSION_WINDOW_FULL SHUTTING_DOWN
        SNAPSHOT_FAILED STORAGE_FAILED STORAGE_FULL STORAGE_STALLED TENANT_IN_USE TENANT_NOT_FOUND
        TLS_REQUIRED TOKEN_INVALID TOKEN_MISSING TOKEN_NOT_FOUND TRANSFER_FAILED UNREACHABLE UPGRADE_DIFFERS
        UPGRADE_FAILED UPGRADE_REFUSED UPGRADE_UNDER_WAY UPGRADE_UNVERIFIED UPLOAD_BROKEN VERSION_TAKEN
    };
    for (name, text) in released {
        assert_eq!(name, text, "the text of a reason was changed");
        assert!(reason::ALL.contains(&name), "{name} was released, and is no reason any more");
    }
}

#[test]
fn what_stands_beside_a_reason_keeps_its_name() {
    let metadata = [
        reason::metadata::CAUSE,
        reason::metadata::CURE,
        reason::metadata::LEADER_ADDRESS,
        reason::metadata::LEADER_NODE,
    ];
    assert_eq!(metadata, ["cause", "cure", "leader_address", "leader_node"]);
    let since_0_2 = [
        reason::metadata::GROUP,
        reason::metadata::QUOTA,
        reason::metadata::QUOTA_MAX,
        reason::metadata::RETRY_AFTER_MS,
    ];
    assert_eq!(since_0_2, ["group", "quota", "quota_max", "retry_after_ms"]);
    assert_eq!(reason::DOMAIN, "quorate");
}
