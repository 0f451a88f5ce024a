/* A starter memory machine that keeps a running sum. */
#include "quorate/quorate.h"

/* The state. */
static uint64_t sum;

/* Adds a number and replies with the new sum. Every replica applies every command, in the same order. */
static quorate_answer apply(quorate_position position, quorate_bytes command) {
    (void)position;
    uint64_t number, larger;
    if (!quorate_number(quorate_word(&command), &number)) return quorate_rejectf("expected a number");
    /* Validate first, because a rejection must leave the state unchanged. */
    if (__builtin_add_overflow(sum, number, &larger)) return quorate_rejectf("the sum would be too large");
    sum = larger;
    quorate_bytes text = quorate_format("%llu", sum);
    quorate_emit("added", text);
    return quorate_reply(text);
}

/* Replies to any query with the sum. Queries are read-only. */
static quorate_answer query(quorate_bytes request) {
    (void)request;
    return quorate_replyf("%llu", sum);
}

/* Saves the whole state. Anything omitted is lost at the next checkpoint. */
static quorate_answer save(void) {
    quorate_write(quorate_format("%llu", sum));
    return quorate_replyf("");
}

/* Restores the state that `save` wrote. */
static quorate_answer load(void) {
    if (!quorate_number(quorate_read_all(), &sum)) return quorate_rejectf("the snapshot is not a number");
    return quorate_replyf("");
}

QUORATE_MEMORY_MACHINE(apply, query, save, load)
