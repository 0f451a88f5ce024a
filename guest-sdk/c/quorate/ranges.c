/* Implements ranges.h. */
#include "ranges.h"

#define IMPORT(name)                                                                               \
    __attribute__((import_module("quorate:machine/range@0.1.0"), import_name(name)))

typedef struct {
    bool is_present;
    quorate_bytes bytes;
} optional_key;

IMPORT("key") void quorate_import_key_(optional_key *result);
IMPORT("position") void quorate_import_position_(const uint8_t *key, size_t length, quorate_bytes *result);
IMPORT("bounds") void quorate_import_bounds_(quorate_bounds *result);

bool quorate_routing_key(quorate_bytes *key) {
    optional_key found;
    quorate_import_key_(&found);
    if (found.is_present) *key = found.bytes;
    return found.is_present;
}

quorate_bytes quorate_position_of(quorate_bytes key) {
    quorate_bytes position;
    quorate_import_position_(key.data, key.length, &position);
    return position;
}

quorate_bounds quorate_range_bounds(void) {
    quorate_bounds bounds = {0};
    quorate_import_bounds_(&bounds);
    return bounds;
}

bool quorate_owns(quorate_bytes position) {
    quorate_bounds bounds = quorate_range_bounds();
    return quorate_compare(bounds.start, position) <= 0 &&
           (!bounds.has_end || quorate_compare(position, bounds.end) < 0);
}

/* ---- key spaces ---- */

/* To keep nested positions in order, each 00 is stored as 00 FF, and 00 01 ends the position. */
quorate_bytes quorate_space_key(quorate_key_space space, quorate_bytes position) {
    if (space.nested) {
        uint8_t *escaped = quorate_allocate(2 * position.length + 2), *to = escaped;
        for (size_t i = 0; i < position.length; i++) {
            *to++ = position.data[i];
            if (!position.data[i]) *to++ = 0xff;
        }
        *to++ = 0;
        *to++ = 1;
        position = (quorate_bytes){escaped, (size_t)(to - escaped)};
    }
    return quorate_join(quorate_text(space.prefix), position);
}

static bool position_in(quorate_key_space space, quorate_bytes key, quorate_bytes *position) {
    *position = key = quorate_from(key, quorate_text(space.prefix).length);
    if (!space.nested) return true;
    uint8_t *plain = quorate_allocate(key.length);
    *position = (quorate_bytes){plain, 0};
    for (size_t i = 0; i + 1 < key.length; i++) {
        uint8_t byte = key.data[i];
        if (!byte && key.data[++i] != 0xff) return key.data[i] == 1;
        plain[position->length++] = byte;
    }
    return false;
}

/* ---- slices: each key and value follows its big-endian length, and END_OF_PAIRS ends them ---- */

#define LENGTH_BYTES 4
#define END_OF_PAIRS UINT32_MAX

static void write_length(uint32_t length) {
    uint32_t big_endian = __builtin_bswap32(length);
    quorate_write((quorate_bytes){(const uint8_t *)&big_endian, LENGTH_BYTES});
}

static size_t write_field(quorate_bytes field) {
    write_length(field.length);
    quorate_write(field);
    return LENGTH_BYTES + field.length;
}

/* Returns false if the slice is truncated. END_OF_PAIRS gives a field of that length. */
static bool read_field(quorate_bytes *slice, quorate_bytes *field) {
    if (slice->length < LENGTH_BYTES) return false;
    uint32_t length = 0;
    for (int i = 0; i < LENGTH_BYTES; i++) length = length << 8 | slice->data[i];
    *slice = quorate_from(*slice, LENGTH_BYTES);
    *field = (quorate_bytes){slice->data, length};
    if (length == END_OF_PAIRS) return true;
    if (length > slice->length) return false;
    *slice = quorate_from(*slice, length);
    return true;
}

/* A descending scan of one space, and its next pair. */
typedef struct {
    quorate_key_space space;
    quorate_scan whole, rest;
    bool has_pair, has_released;
    quorate_pair pair;
    quorate_bytes position;
} cursor;

/* Returns false if the next key has no position. */
static bool advance(cursor *at) {
    at->has_pair = quorate_next(&at->rest, &at->pair);
    return !at->has_pair || position_in(at->space, at->pair.key, &at->position);
}

static cursor *highest(cursor *cursors, size_t count) {
    cursor *best = NULL;
    for (cursor *at = cursors; at < cursors + count; at++)
        if (at->has_pair && (!best || quorate_compare(at->position, best->position) > 0)) best = at;
    return best;
}

quorate_answer quorate_release_pairs(const quorate_key_space *spaces, size_t count,
                                     quorate_release request, quorate_pair_function *released) {
    quorate_answer invalid = quorate_reject(quorate_text("a key in a nested space has no position"));
    quorate_bounds bounds = quorate_range_bounds();
    cursor *cursors = quorate_allocate(count * sizeof(cursor)), *at;
    for (size_t i = 0; i < count; i++) {
        quorate_scan scan = quorate_prefix(quorate_text(spaces[i].prefix));
        scan.start = quorate_space_key(spaces[i], request.floor);
        /* Scans start at the range's end, below the tombstones of earlier slices. */
        if (bounds.has_end) {
            scan.end = quorate_space_key(spaces[i], bounds.end);
            scan.has_end = true;
        }
        cursors[i] = (cursor){.space = spaces[i], .whole = scan, .rest = quorate_reversed(scan)};
        if (!advance(&cursors[i])) return invalid;
    }
    quorate_bytes border = request.floor;
    size_t bytes = 0;
    while ((at = highest(cursors, count))) {
        if (bytes && bytes >= request.bytes && !quorate_equal(at->position, border)) break;
        border = at->position;
        bytes += write_field(at->pair.key);
        bytes += write_field(at->pair.value);
        at->has_released = true;
        if (released) released(at->pair);
        if (!advance(at)) return invalid;
    }
    if (!at) border = request.floor;
    write_length(END_OF_PAIRS);
    for (at = cursors; at < cursors + count; at++)
        if (at->has_released)
            quorate_delete_range(quorate_space_key(at->space, border),
                                 at->whole.has_end ? &at->whole.end : NULL);
    return quorate_reply(border);
}

quorate_answer quorate_adopt_pairs(quorate_bytes slice, quorate_pair_function *adopted) {
    quorate_pair pair;
    while (read_field(&slice, &pair.key)) {
        if (pair.key.length == END_OF_PAIRS) return quorate_reply(slice);
        if (!read_field(&slice, &pair.value) || pair.value.length == END_OF_PAIRS) break;
        quorate_put(pair.key, pair.value);
        if (adopted) adopted(pair);
    }
    return quorate_reject(quorate_text("the slice is truncated"));
}
