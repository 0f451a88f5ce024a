/* A plugin that uses every function and type of the SDK with its released signature. */
#include "messages.h"
#include "quorate.h"
#include "ranges.h"
#include "users.h"

void *(*allocate)(size_t) = quorate_allocate;
quorate_bytes (*text)(const char *) = quorate_text;
quorate_bytes (*format)(const char *, ...) = quorate_format;
quorate_bytes (*join)(quorate_bytes, quorate_bytes) = quorate_join;
char *(*string)(quorate_bytes) = quorate_string;
bool (*equal)(quorate_bytes, quorate_bytes) = quorate_equal;
int (*compare)(quorate_bytes, quorate_bytes) = quorate_compare;
bool (*starts_with)(quorate_bytes, quorate_bytes) = quorate_starts_with;
bool (*is_text)(quorate_bytes) = quorate_is_text;
quorate_bytes (*from)(quorate_bytes, size_t) = quorate_from;
quorate_bytes (*word)(quorate_bytes *) = quorate_word;
bool (*number)(quorate_bytes, uint64_t *) = quorate_number;
quorate_bytes (*ordered)(uint64_t) = quorate_ordered;
uint64_t (*from_ordered)(const uint8_t[8]) = quorate_from_ordered;

quorate_answer (*reply)(quorate_bytes) = quorate_reply;
quorate_answer (*reject)(quorate_bytes) = quorate_reject;
quorate_answer (*replyf)(const char *, ...) = quorate_replyf;
quorate_answer (*rejectf)(const char *, ...) = quorate_rejectf;

quorate_group (*this_group)(void) = quorate_this_group;
void (*log_line)(quorate_level, const char *, ...) = quorate_log;
void (*emit)(const char *, quorate_bytes) = quorate_emit;
uint64_t (*random_number)(void) = quorate_random;
void (*propose)(quorate_bytes) = quorate_propose;
void (*set_timer)(uint64_t, uint64_t) = quorate_set_timer;
void (*cancel_timer)(uint64_t) = quorate_cancel_timer;

bool (*get)(quorate_bytes, quorate_bytes *) = quorate_get;
void (*put)(quorate_bytes, quorate_bytes) = quorate_put;
void (*delete)(quorate_bytes) = quorate_delete;
void (*delete_range)(quorate_bytes, const quorate_bytes *) = quorate_delete_range;
quorate_scan (*range)(quorate_bytes, const quorate_bytes *) = quorate_range;
quorate_scan (*prefix)(quorate_bytes) = quorate_prefix;
quorate_scan (*reversed)(quorate_scan) = quorate_reversed;
bool (*next)(quorate_scan *, quorate_pair *) = quorate_next;

void (*write_state)(quorate_bytes) = quorate_write;
quorate_bytes (*read_all)(void) = quorate_read_all;
quorate_bytes (*read_some)(uint32_t) = quorate_read;

bool (*caller)(quorate_identity *) = quorate_caller;
bool (*routing_key)(quorate_bytes *) = quorate_routing_key;
quorate_bytes (*position_of)(quorate_bytes) = quorate_position_of;
quorate_bounds (*range_bounds)(void) = quorate_range_bounds;
bool (*owns)(quorate_bytes) = quorate_owns;
quorate_bytes (*space_key)(quorate_key_space, quorate_bytes) = quorate_space_key;
quorate_answer (*release_pairs)(const quorate_key_space *, size_t, quorate_release, quorate_pair_function *) =
    quorate_release_pairs;
quorate_answer (*adopt_pairs)(quorate_bytes, quorate_pair_function *) = quorate_adopt_pairs;

void (*set_event_key)(quorate_bytes) = quorate_set_event_key;
bool (*claims)(quorate_bytes *) = quorate_claims;
void (*send_message)(quorate_message) = quorate_send;
bool (*is_applied)(quorate_outcome) = quorate_is_applied;
bool (*is_not_applied)(quorate_outcome) = quorate_is_not_applied;

quorate_outcome outcomes[] = {QUORATE_OUTCOME_UNKNOWN,   QUORATE_OUTCOME_REPLY,   QUORATE_OUTCOME_LONG_REPLY,
                              QUORATE_OUTCOME_REJECTION, QUORATE_OUTCOME_TRAPPED, QUORATE_OUTCOME_REFUSED};
quorate_level levels[] = {QUORATE_TRACE, QUORATE_DEBUG, QUORATE_INFO, QUORATE_WARN, QUORATE_ERROR};

static quorate_answer apply(quorate_position position, quorate_bytes command) {
    quorate_pair pair = {.key = command, .value = {.data = command.data, .length = command.length}};
    quorate_scan pages = quorate_prefix(pair.key);
    pages.page = 10;
    quorate_group group = {.id = position.index + position.ordinal + position.time_ms, .name = pair.value};
    quorate_answer answer = {.rejected = group.id == 0, .bytes = group.name};
    return answer;
}

static quorate_answer query(quorate_bytes request) { return quorate_reply(request); }
static quorate_answer save(void) { return quorate_replyf("%d", 1); }
static quorate_answer fired(quorate_position position, uint64_t id) { return quorate_replyf("%d", (int)id); }
static quorate_answer migrate(uint32_t from_version) { return quorate_rejectf("%d", (int)from_version); }
static quorate_answer release(quorate_release request) {
    quorate_identity identity = {.tenant = request.floor, .name = request.floor, .role = request.floor};
    quorate_bounds bounds = {.start = identity.name, .has_end = request.bytes > request.time_ms, .end = identity.role};
    quorate_key_space space = {.prefix = "k", .nested = bounds.has_end};
    return quorate_release_pairs(&space, 1, request, NULL);
}
static quorate_answer adopt(uint64_t time_ms, quorate_bytes slice) { return quorate_adopt_pairs(slice, NULL); }
static quorate_answer answered(quorate_position position, quorate_message_answer answer) {
    quorate_message message = {
        .origin = answer.origin, .to = answer.tag, .key = answer.tag, .command = answer.payload, .tag = answer.tag};
    return quorate_replyf("%d", (int)answer.outcome);
}
quorate_answered_function *on_answer = answered;
static void on_leader(uint64_t term) {}
static void on_following(uint64_t leader, uint64_t term) {}
static void on_configuration(uint64_t index, const uint64_t *voters, size_t voter_count, const uint64_t *learners,
                    size_t learner_count) {}
static void on_error(quorate_bytes message) {}
static void on_shutdown(void) {}

#ifdef STORE
QUORATE_STORE_MACHINE(apply, query)
#else
QUORATE_MEMORY_MACHINE(apply, query, save, save)
#endif
QUORATE_ANSWERS(answered)
QUORATE_USERS()
QUORATE_TIMERS(fired)
QUORATE_RESHARDING(release, adopt)
QUORATE_UPGRADE(2, migrate)
QUORATE_LIFECYCLE(.leader_start = on_leader, .leader_stop = on_leader, .start_following = on_following,
                  .stop_following = on_following, .configuration_committed = on_configuration, .error = on_error,
                  .shutdown = on_shutdown)
