#!/bin/sh
# Records an archive into a new directory: record.sh DIRECTORY
# Needs `quorate` on the PATH, the built plugins in QUORATE_PLUGINS, and an empty cluster at QUORATE_SERVER.
set -eu
mkdir "$1"
cd "$1"
export QUORATE_BACKUP_KEY_FILE=test-only.key
quorate backup key create test-only.key
for plugin in counter lock; do
    quorate plugin upload "acme/$plugin@1" "$QUORATE_PLUGINS/$plugin.wasm"
    quorate group create "acme/$plugin" --plugin "acme/$plugin@1"
done

# The bases: a memory machine's snapshot with later entries, and a store machine with pending timers.
quorate submit acme/counter 'add 1'
quorate group snapshot acme/counter
quorate submit acme/counter 'add 20'
quorate submit acme/lock 'acquire door alice 30000'
quorate submit acme/lock 'acquire window bob 3000'
quorate backup create archive --cluster

# The log, in which the timer for `window` fires.
quorate backup run archive --cluster --continuous --keep 30d &
sleep 4
quorate submit acme/counter 'add 300'
quorate submit acme/lock 'acquire gate carol 30000'
kill $!
wait $!
quorate backup list archive --output json >list.json
