/* A memory machine that reshards. It logs commands, and keeps the last command of each routing key. */
#include "quorate/ranges.h"

#include <stdlib.h>
#include <string.h>

typedef struct entry {
    quorate_bytes position, value;
    struct entry *next;
} entry;

/* In descending order of position, because the highest positions move first. */
static entry *entries;

static entry **find(quorate_bytes position) {
    entry **link = &entries;
    while (*link && quorate_compare((*link)->position, position) > 0) link = &(*link)->next;
    return link;
}

static void erase(entry **link) {
    entry *erased = *link;
    *link = erased->next;
    free(erased);
}

/* Copies both arguments, because the SDK frees them when the call ends. */
static void put(quorate_bytes position, quorate_bytes value) {
    entry **link = find(position);
    if (*link && quorate_equal((*link)->position, position)) erase(link);
    entry *added = malloc(sizeof *added + position.length + value.length);
    if (!added) abort();
    uint8_t *data = (uint8_t *)(added + 1);
    memcpy(data, position.data, position.length);
    memcpy(data + position.length, value.data, value.length);
    *added = (entry){{data, position.length}, {data + position.length, value.length}, *link};
    *link = added;
}

static void write_entry(const entry *item) {
    quorate_write(quorate_join(quorate_ordered(item->position.length), item->position));
    quorate_write(quorate_join(quorate_ordered(item->value.length), item->value));
}

static bool read_field(quorate_bytes *rest, quorate_bytes *field) {
    if (rest->length < 8 || quorate_from_ordered(rest->data) > rest->length - 8) return false;
    *field = (quorate_bytes){rest->data + 8, (size_t)quorate_from_ordered(rest->data)};
    *rest = quorate_from(*rest, 8 + field->length);
    return true;
}

static quorate_bytes request_position(void) {
    quorate_bytes key = quorate_text("");
    quorate_routing_key(&key);
    return quorate_position_of(key);
}

static quorate_answer apply(quorate_position log_position, quorate_bytes command) {
    (void)log_position;
    quorate_log(QUORATE_INFO, "%s", quorate_string(command));
    put(request_position(), command);
    return quorate_replyf("");
}

static quorate_answer query(quorate_bytes request) {
    (void)request;
    quorate_bytes position = request_position();
    const entry *found = *find(position);
    return quorate_reply(found && quorate_equal(found->position, position) ? found->value : quorate_text(""));
}

static quorate_answer release(quorate_release request) {
    size_t size = 0;
    quorate_bytes border = request.floor;
    while (entries && quorate_compare(entries->position, request.floor) >= 0) {
        if (size > request.bytes) return quorate_reply(border);
        write_entry(entries);
        size += entries->position.length + entries->value.length;
        /* The border must outlive its entry. */
        border = quorate_join(entries->position, quorate_text(""));
        erase(&entries);
    }
    return quorate_reply(request.floor);
}

static quorate_answer adopt(uint64_t time_ms, quorate_bytes slice) {
    (void)time_ms;
    while (slice.length) {
        quorate_bytes position, value;
        if (!read_field(&slice, &position) || !read_field(&slice, &value)) return quorate_reject(slice);
        put(position, value);
    }
    return quorate_replyf("");
}

static quorate_answer save(void) {
    for (const entry *item = entries; item; item = item->next) write_entry(item);
    return quorate_replyf("");
}

static quorate_answer load(void) { return adopt(0, quorate_read_all()); }

QUORATE_MEMORY_MACHINE(apply, query, save, load)
QUORATE_RESHARDING(release, adopt)
