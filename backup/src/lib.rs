//! Backup archives, restore, fork and replay.
