/* A starter store machine that counts words. */
#include "quorate/quorate.h"

/* Returns the stored count of a word. */
static uint64_t count(quorate_bytes word) {
    quorate_bytes stored;
    return quorate_get(word, &stored) && stored.length == 8 ? quorate_from_ordered(stored.data) : 0;
}

static bool is_word(quorate_bytes *text) {
    quorate_bytes rest = *text;
    *text = quorate_word(&rest);
    return text->length > 0 && quorate_word(&rest).length == 0 && quorate_is_text(*text);
}

/* Counts a word and replies with its new count. Every replica applies every command, in the same order. */
static quorate_answer apply(quorate_position position, quorate_bytes command) {
    (void)position;
    if (!is_word(&command)) return quorate_rejectf("expected one word");
    uint64_t times = count(command) + 1;
    quorate_put(command, quorate_ordered(times));
    quorate_emit("counted", command);
    return quorate_replyf("%llu", times);
}

/* Replies with the count of a word. Queries are read-only. */
static quorate_answer query(quorate_bytes request) {
    if (!is_word(&request)) return quorate_rejectf("expected one word");
    return quorate_replyf("%llu", count(request));
}

QUORATE_STORE_MACHINE(apply, query)
