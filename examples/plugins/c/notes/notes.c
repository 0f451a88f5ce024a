/* Numbered notes for each routing key, in ranges that can split and merge. */
#include "quorate/ranges.h"

enum { COUNTS, NOTES, SPACE_COUNT };
static const quorate_key_space spaces[] = {[COUNTS] = {"c", false}, [NOTES] = {"n", true}};

static quorate_answer apply(quorate_position at, quorate_bytes note) {
    (void)at;
    quorate_bytes key, stored;
    if (!quorate_routing_key(&key)) return quorate_rejectf("a note needs a routing key");
    quorate_bytes position = quorate_position_of(key);
    quorate_bytes counter = quorate_space_key(spaces[COUNTS], position);
    uint64_t count = quorate_get(counter, &stored) ? quorate_from_ordered(stored.data) + 1 : 1;
    quorate_put(counter, quorate_ordered(count));
    quorate_put(quorate_join(quorate_space_key(spaces[NOTES], position), quorate_ordered(count)), note);
    return quorate_replyf("%llu", count);
}

static quorate_answer query(quorate_bytes key) {
    quorate_bytes position = quorate_position_of(key), lines = quorate_text("");
    if (!quorate_owns(position)) return quorate_rejectf("the key belongs to another range");
    quorate_scan scan = quorate_prefix(quorate_space_key(spaces[NOTES], position));
    for (quorate_pair pair; quorate_next(&scan, &pair);)
        lines = quorate_join(lines, quorate_join(pair.value, quorate_text("\n")));
    return quorate_reply(lines);
}

static quorate_answer release(quorate_release request) {
    return quorate_release_pairs(spaces, SPACE_COUNT, request, NULL);
}

static quorate_answer adopt(uint64_t time_ms, quorate_bytes slice) {
    (void)time_ms;
    return quorate_adopt_pairs(slice, NULL);
}

QUORATE_STORE_MACHINE(apply, query)
QUORATE_RESHARDING(release, adopt)
