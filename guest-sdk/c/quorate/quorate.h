/* Write a replicated state machine in C.
 *
 * Every replica applies the same committed commands in log order, so a state machine must be deterministic. There are
 * two kinds:
 *
 *  - A store machine keeps its state in an ordered key-value store that the host manages. Start with this kind. Do not
 *    keep state in variables, because each log entry runs on a fresh instance.
 *  - A memory machine keeps its state in its own variables, and implements save and load.
 *
 * Buffers from the host and from SDK functions, such as quorate_allocate and quorate_format, are freed when the
 * current call ends. Use malloc for data that must outlive the call, such as a memory machine's state.
 *
 * A machine may depend only on its state, its parameters and the functions in this header. A rejection is an
 * application-level error. It must leave the state unchanged, so a memory machine must validate before it modifies.
 * abort, a failed assert or an access outside linear memory fails the command with TRAPPED and leaves the state
 * unchanged. Printed output goes to the node's log. */
#ifndef QUORATE_H
#define QUORATE_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* ---- bytes ---- */

/* A byte slice. Text is UTF-8 and is not null-terminated. */
typedef struct {
    const uint8_t *data;
    size_t length;
} quorate_bytes;

/* Allocates memory that is freed when the current call ends. Never returns NULL: running out of memory traps. */
void *quorate_allocate(size_t length);
/* Returns the bytes of a null-terminated string. */
quorate_bytes quorate_text(const char *text);
/* Formats text like printf. */
__attribute__((format(printf, 1, 2))) quorate_bytes quorate_format(const char *format, ...);
/* Concatenates two byte slices. */
quorate_bytes quorate_join(quorate_bytes first, quorate_bytes second);
/* Returns a null-terminated copy, for use with the C library. */
char *quorate_string(quorate_bytes bytes);
bool quorate_equal(quorate_bytes first, quorate_bytes second);
/* Compares in key order. Returns a negative, zero or positive value, like memcmp. */
int quorate_compare(quorate_bytes first, quorate_bytes second);
bool quorate_starts_with(quorate_bytes bytes, quorate_bytes prefix);
/* Returns whether the bytes are valid UTF-8. */
bool quorate_is_text(quorate_bytes bytes);
/* Returns the bytes from offset `start`, or an empty slice if it is past the end. */
quorate_bytes quorate_from(quorate_bytes bytes, size_t start);
/* Removes the first word from `rest` and returns it, or an empty slice if there is none. Spaces, tabs and line breaks
 * separate words. */
quorate_bytes quorate_word(quorate_bytes *rest);
/* Parses an unsigned integer of decimal digits only. Returns false if it is invalid or too large. */
bool quorate_number(quorate_bytes text, uint64_t *number);
/* Encode and decode a number as 8 big-endian bytes, so that keys sort in numeric order. */
quorate_bytes quorate_ordered(uint64_t number);
uint64_t quorate_from_ordered(const uint8_t bytes[8]);

/* ---- replies and rejections ---- */

/* The outcome of a command, query, timer, save or load. */
typedef struct {
    bool rejected;
    quorate_bytes bytes;
} quorate_answer;

quorate_answer quorate_reply(quorate_bytes bytes);
quorate_answer quorate_reject(quorate_bytes bytes);
__attribute__((format(printf, 1, 2))) quorate_answer quorate_replyf(const char *format, ...);
__attribute__((format(printf, 1, 2))) quorate_answer quorate_rejectf(const char *format, ...);

/* ---- host functions ---- */

/* A command's log position and log time, which are the same on every replica. */
typedef struct {
    uint64_t index;   /* index of the log entry */
    uint32_t ordinal; /* zero-based position in the entry */
    uint64_t time_ms; /* milliseconds since the Unix epoch; never decreases */
} quorate_position;

/* The group the machine runs in. */
typedef struct {
    uint64_t id;
    quorate_bytes name; /* TENANT/NAME */
} quorate_group;

/* The token that authenticated a command or a query. A client cannot forge it. */
typedef struct {
    quorate_bytes tenant; /* empty for a token of the whole cluster */
    quorate_bytes name;   /* not unique across tenants, so compare the tenant too */
    quorate_bytes role;   /* such as "read" or "write" */
} quorate_identity;

typedef enum { QUORATE_TRACE, QUORATE_DEBUG, QUORATE_INFO, QUORATE_WARN, QUORATE_ERROR } quorate_level;

quorate_group quorate_this_group(void);
/* Gets the caller of the current command or query, which is valid until the call ends. Returns false, and leaves
 * `caller` unchanged, without a token, for proposed commands, and outside apply and query. */
bool quorate_caller(quorate_identity *caller);
/* Writes a message to the node's log. Invalid UTF-8 is replaced with U+FFFD. */
__attribute__((format(printf, 2, 3))) void quorate_log(quorate_level level, const char *format, ...);
/* Emits an event to the group's watchers. Allowed only in apply, fired and answered. The topic must be UTF-8. The
 * event is discarded if the command is rejected or traps. */
void quorate_emit(const char *topic, quorate_bytes payload);
/* Sets the routing key, of at most 4,096 bytes, of all events of this call. The last key counts, and a command's own
 * routing key takes precedence. Allowed wherever quorate_emit is. Requires a cluster finalized at 0.4.0. */
void quorate_set_event_key(quorate_bytes key);
/* Returns the next pseudorandom number. It is the same on every replica, so do not use it for secrets. */
uint64_t quorate_random(void);
/* Proposes a command. Traps unless called from a lifecycle callback on the leader. */
void quorate_propose(quorate_bytes command);
/* Sets a timer (see QUORATE_TIMERS) for log time `at_ms`, in milliseconds since the Unix epoch. Replaces any timer
 * with the same ID. Allowed only in apply, fired, answered, release and adopt. */
void quorate_set_timer(uint64_t id, uint64_t at_ms);
/* Cancels a timer. Does nothing if the timer is not set. */
void quorate_cancel_timer(uint64_t id);

/* ---- the store (store machines only) ---- */

/* A key and its value. */
typedef struct {
    quorate_bytes key;
    quorate_bytes value;
} quorate_pair;

/* Reads the value of a key. Returns false if the key does not exist. `value` may be NULL. */
bool quorate_get(quorate_bytes key, quorate_bytes *value);
void quorate_put(quorate_bytes key, quorate_bytes value);
void quorate_delete(quorate_bytes key);
/* Deletes the keys from `start` (inclusive) to `end` (exclusive, or unbounded if NULL). */
void quorate_delete_range(quorate_bytes start, const quorate_bytes *end);

/* An iterator over pairs in key order. Create it with quorate_range or quorate_prefix, and call quorate_next until it
 * returns false. */
typedef struct {
    quorate_bytes start;
    quorate_bytes end;
    bool has_end;
    bool reverse;
    uint32_t page; /* pairs fetched per host call */
    bool done;
    quorate_pair *pairs;
    size_t count, next;
} quorate_scan;

/* Scans from `start` (inclusive) to `end` (exclusive, or unbounded if NULL). */
quorate_scan quorate_range(quorate_bytes start, const quorate_bytes *end);
/* Scans the keys that start with `prefix`. */
quorate_scan quorate_prefix(quorate_bytes prefix);
/* Returns the same scan in descending key order. */
quorate_scan quorate_reversed(quorate_scan scan);
bool quorate_next(quorate_scan *scan, quorate_pair *pair);

/* ---- snapshots of memory machines, and slices (see ranges.h) ---- */

/* Appends bytes to the snapshot. Allowed only in save and release. Every replica must write the same bytes. */
void quorate_write(quorate_bytes bytes);
/* Reads the whole snapshot. Allowed only in load, migrate and adopt. */
quorate_bytes quorate_read_all(void);
/* Reads up to `limit` bytes of the snapshot. Returns an empty slice at the end. Allowed only in load, migrate and adopt. */
quorate_bytes quorate_read(uint32_t limit);

/* ---- exports ---- */

typedef quorate_answer quorate_apply_function(quorate_position position, quorate_bytes command);
typedef quorate_answer quorate_query_function(quorate_bytes request);
/* Saves or loads the state. To report a failure, return a rejection with the reason. */
typedef quorate_answer quorate_snapshot_function(void);
typedef quorate_answer quorate_fired_function(quorate_position position, uint64_t id);

/* Converts the state to this plugin's state version. To report a failure, return a rejection with the reason. */
typedef quorate_answer quorate_migrate_function(uint32_t from_version);

/* Optional callbacks for changes in the replica's status. They run on a separate instance and cannot change replicated
 * state directly. To change it, call quorate_propose. */
typedef struct {
    void (*leader_start)(uint64_t term);
    void (*leader_stop)(uint64_t term);
    void (*start_following)(uint64_t leader, uint64_t term);
    void (*stop_following)(uint64_t leader, uint64_t term);
    void (*configuration_committed)(uint64_t index, const uint64_t *voters, size_t voter_count,
                                    const uint64_t *learners, size_t learner_count);
    void (*error)(quorate_bytes message);
    void (*shutdown)(void);
} quorate_lifecycle;

/* Exports a store machine. */
#define QUORATE_STORE_MACHINE(apply, query)                                                        \
    QUORATE_MACHINE_(apply, query)                                                                 \
    QUORATE_EXPORT_("quorate-keeps-its-state-in-the-store")                                        \
    void quorate_export_store_(void) { quorate_delete((quorate_bytes){NULL, 0}); }

/* Exports a memory machine. */
#define QUORATE_MEMORY_MACHINE(apply, query, save, load)                                           \
    QUORATE_MACHINE_(apply, query)                                                                 \
    QUORATE_EXPORT_("quorate:machine/snapshot@0.1.0#save")                                         \
    void *quorate_export_save_(void) {                                                             \
        quorate_snapshot_function *checked = save;                                                 \
        return quorate_lower_text_(checked());                                                     \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/snapshot@0.1.0#save")                               \
    void quorate_export_save_post_(void *result) { quorate_end_(result); }                         \
    QUORATE_EXPORT_("quorate:machine/snapshot@0.1.0#load")                                         \
    void *quorate_export_load_(void) {                                                             \
        quorate_snapshot_function *checked = load;                                                 \
        return quorate_lower_text_(checked());                                                     \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/snapshot@0.1.0#load")                               \
    void quorate_export_load_post_(void *result) { quorate_end_(result); }

/* Exports `fired`, which is called when a timer is due. */
#define QUORATE_TIMERS(fired)                                                                      \
    QUORATE_EXPORT_("quorate:machine/timers@0.1.0#fired")                                          \
    void *quorate_export_fired_(uint64_t index, uint32_t ordinal, uint64_t time_ms, uint64_t id) { \
        quorate_fired_function *checked = fired;                                                   \
        return quorate_lower_(checked((quorate_position){index, ordinal, time_ms}, id));           \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/timers@0.1.0#fired")                                \
    void quorate_export_fired_post_(void *result) { quorate_end_(result); }

/* Exports a state migration. `version` is this plugin's state version, starting at 1 (without this macro it is 0).
 * `migrate` runs once on every replica when a group switches from another state version. A store machine converts its
 * store in place. For a memory machine, `migrate` replaces load and reads the old snapshot. If it rejects or traps,
 * the group keeps its previous plugin version and state. */
#define QUORATE_UPGRADE(version, migrate)                                                          \
    QUORATE_EXPORT_("quorate:machine/upgrade@0.1.0#state-version")                                 \
    uint32_t quorate_export_state_version_(void) { return (version); }                             \
    QUORATE_EXPORT_("quorate:machine/upgrade@0.1.0#migrate")                                       \
    void *quorate_export_migrate_(uint32_t from_version) {                                         \
        quorate_migrate_function *checked = migrate;                                               \
        return quorate_lower_text_(checked(from_version));                                         \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/upgrade@0.1.0#migrate")                             \
    void quorate_export_migrate_post_(void *result) { quorate_end_(result); }

/* Exports lifecycle callbacks, for example: QUORATE_LIFECYCLE(.leader_start = on_leader_start); */
#define QUORATE_LIFECYCLE(...)                                                                     \
    static const quorate_lifecycle quorate_callbacks_ = {__VA_ARGS__};                             \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#leader-start")                                \
    void quorate_export_leader_start_(uint64_t term) {                                             \
        if (quorate_callbacks_.leader_start) quorate_callbacks_.leader_start(term);                \
        quorate_end_(NULL);                                                                        \
    }                                                                                              \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#leader-stop")                                 \
    void quorate_export_leader_stop_(uint64_t term) {                                              \
        if (quorate_callbacks_.leader_stop) quorate_callbacks_.leader_stop(term);                  \
        quorate_end_(NULL);                                                                        \
    }                                                                                              \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#start-following")                             \
    void quorate_export_start_following_(uint64_t leader, uint64_t term) {                         \
        if (quorate_callbacks_.start_following) quorate_callbacks_.start_following(leader, term);  \
        quorate_end_(NULL);                                                                        \
    }                                                                                              \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#stop-following")                              \
    void quorate_export_stop_following_(uint64_t leader, uint64_t term) {                          \
        if (quorate_callbacks_.stop_following) quorate_callbacks_.stop_following(leader, term);    \
        quorate_end_(NULL);                                                                        \
    }                                                                                              \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#configuration-committed")                     \
    void quorate_export_configuration_(uint64_t index, const uint64_t *voters, size_t voter_count, \
                                       const uint64_t *learners, size_t learner_count) {           \
        if (quorate_callbacks_.configuration_committed)                                            \
            quorate_callbacks_.configuration_committed(index, voters, voter_count, learners,       \
                                                       learner_count);                             \
        quorate_end_(NULL);                                                                        \
    }                                                                                              \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#error")                                       \
    void quorate_export_error_(const uint8_t *data, size_t length) {                               \
        if (quorate_callbacks_.error) quorate_callbacks_.error((quorate_bytes){data, length});     \
        quorate_end_(NULL);                                                                        \
    }                                                                                              \
    QUORATE_EXPORT_("quorate:machine/lifecycle@0.1.0#shutdown")                                    \
    void quorate_export_shutdown_(void) {                                                          \
        if (quorate_callbacks_.shutdown) quorate_callbacks_.shutdown();                            \
        quorate_end_(NULL);                                                                        \
    }

/* ---- implementation details of the macros ---- */

#define QUORATE_EXPORT_(name) __attribute__((export_name(name)))
#define QUORATE_MACHINE_(apply, query)                                                             \
    QUORATE_EXPORT_("quorate:machine/machine@0.1.0#apply")                                         \
    void *quorate_export_apply_(uint64_t index, uint32_t ordinal, uint64_t time_ms,                \
                                const uint8_t *data, size_t length) {                              \
        quorate_apply_function *checked = apply;                                                   \
        return quorate_lower_(checked((quorate_position){index, ordinal, time_ms},                 \
                                      (quorate_bytes){data, length}));                             \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/machine@0.1.0#apply")                               \
    void quorate_export_apply_post_(void *result) { quorate_end_(result); }                        \
    QUORATE_EXPORT_("quorate:machine/machine@0.1.0#query")                                         \
    void *quorate_export_query_(const uint8_t *data, size_t length) {                              \
        quorate_query_function *checked = query;                                                   \
        return quorate_lower_(checked((quorate_bytes){data, length}));                             \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/machine@0.1.0#query")                               \
    void quorate_export_query_post_(void *result) { quorate_end_(result); }

void *quorate_lower_(quorate_answer answer);
/* Like quorate_lower_, for calls whose error is a string. */
void *quorate_lower_text_(quorate_answer answer);
void quorate_end_(void *result);

#endif
