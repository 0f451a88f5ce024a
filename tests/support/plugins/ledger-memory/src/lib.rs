//! Exports the `ledger` test plugin as a memory machine.

quorate_guest::export_memory_machine!(ledger::Ledger, timers, resharding);
