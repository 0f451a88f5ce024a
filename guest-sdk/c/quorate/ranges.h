/* Sharded groups: routing keys, positions, and splitting and merging ranges. Only a plugin that uses these functions
 * imports the host's `range` interface. An unsharded group behaves like one ordered range with every key. */
#ifndef QUORATE_RANGES_H
#define QUORATE_RANGES_H

#include "quorate.h"

/* The positions from `start` (inclusive) to `end` (exclusive, or unbounded unless `has_end`). */
typedef struct {
    quorate_bytes start;
    bool has_end;
    quorate_bytes end;
} quorate_bounds;

/* Gets the routing key of the current command or query. Returns false, and leaves `key` unchanged, if it has none. */
bool quorate_routing_key(quorate_bytes *key);
/* Returns the position of a routing key: the key itself, after eight bytes of its hash in a hashed group. */
quorate_bytes quorate_position_of(quorate_bytes key);
/* Returns the positions that this range owns. */
quorate_bounds quorate_range_bounds(void);
/* Returns whether this range owns a position. */
bool quorate_owns(quorate_bytes position);

/* ---- resharding ---- */

/* The host's request for one slice of the range's highest positions. */
typedef struct {
    uint64_t time_ms;    /* the log time */
    quorate_bytes floor; /* the lowest position that may be released */
    uint32_t bytes;      /* the target size of the slice */
} quorate_release;

/* Chooses a border, removes the state of all positions from there upwards, writes it with quorate_write, and replies
 * with the border. That is the floor if no state remains at or above it. */
typedef quorate_answer quorate_release_function(quorate_release request);
/* Adds a slice to the state, and sets the timers that it needs. */
typedef quorate_answer quorate_adopt_function(uint64_t time_ms, quorate_bytes slice);

/* Exports the functions that let ranges split and merge. After a rejection or a trap, the state is unchanged. */
#define QUORATE_RESHARDING(release, adopt)                                                         \
    QUORATE_EXPORT_("quorate:machine/resharding@0.1.0#release")                                    \
    void *quorate_export_release_(uint64_t time_ms, const uint8_t *data, size_t length,            \
                                  uint32_t bytes) {                                                \
        quorate_release_function *checked = release;                                               \
        return quorate_lower_text_(checked((quorate_release){time_ms, {data, length}, bytes}));    \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/resharding@0.1.0#release")                          \
    void quorate_export_release_post_(void *result) { quorate_end_(result); }                      \
    QUORATE_EXPORT_("quorate:machine/resharding@0.1.0#adopt")                                      \
    void *quorate_export_adopt_(uint64_t time_ms) {                                                \
        quorate_adopt_function *checked = adopt;                                                   \
        return quorate_lower_text_(checked(time_ms, quorate_read_all()));                          \
    }                                                                                              \
    QUORATE_EXPORT_("cabi_post_quorate:machine/resharding@0.1.0#adopt")                            \
    void quorate_export_adopt_post_(void *result) { quorate_end_(result); }

/* ---- stores whose keys are a prefix and a position ---- */

/* The store keys under one prefix. A flat space has one pair for each position. A nested space has any number, whose
 * keys are quorate_space_key followed by any suffix. */
typedef struct {
    const char *prefix;
    bool nested;
} quorate_key_space;

/* Called for each pair that moves, for example to update an index outside the key spaces. */
typedef void quorate_pair_function(quorate_pair pair);

/* Returns the store key of a position, or in a nested space, the prefix of its keys. */
quorate_bytes quorate_space_key(quorate_key_space space, quorate_bytes position);
/* Moves the pairs of the highest positions into the slice, and replies with the border. No prefix may start with
 * another. `released` may be NULL. Rejects if a key in a nested space has no position. */
quorate_answer quorate_release_pairs(const quorate_key_space *spaces, size_t count,
                                     quorate_release request, quorate_pair_function *released);
/* Stores the pairs that quorate_release_pairs wrote, and replies with the rest of the slice. `adopted` may be NULL.
 * Rejects if the slice is truncated. */
quorate_answer quorate_adopt_pairs(quorate_bytes slice, quorate_pair_function *adopted);

#endif
