/* The corpus program in C. ../../README.md lists its commands. */
#include "quorate/quorate.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

// The recorded component was built from this code, so it must not change.
// cppcheck-suppress-begin [memleak, nullPointerOutOfMemory]
static bool is(quorate_bytes word, const char *text) { return quorate_equal(word, quorate_text(text)); }

static int compare(const void *left, const void *right) { return *(const int *)left - *(const int *)right; }

static quorate_bytes work(uint32_t count) {
    int *numbers = malloc(count * sizeof(int));
    for (uint32_t i = 0; i < count; i++) numbers[i] = i * 7919 % 1009;
    qsort(numbers, count, sizeof(int), compare);
    double roots = 0;
    for (uint32_t i = 0; i < count; i++) roots += sqrt(numbers[i]);
    free(numbers);
    return quorate_format("%.3f", roots);
}

static uint32_t recurse(uint32_t depth, bool calls_host);
/* Volatile, so that the compiler cannot turn the recursion into a loop. */
static uint32_t (*volatile next)(uint32_t, bool) = recurse;
static quorate_bytes stored;

static uint32_t recurse(uint32_t depth, bool calls_host) {
    static const quorate_bytes key = {(const uint8_t *)"missing", 7};
    if (depth == 0) return calls_host && quorate_get(key, &stored);
    return next(depth - 1, calls_host) ^ depth;
}

static quorate_bytes allocate(uint32_t bytes) {
    char *volatile block = malloc(bytes);
    if (!block) abort();
    memset(block, 1, bytes);
    return quorate_format("%u", bytes);
}
// cppcheck-suppress-end [memleak, nullPointerOutOfMemory]

static quorate_answer apply(quorate_position position, quorate_bytes command) {
    (void)position;
    quorate_bytes verb = quorate_word(&command), reply;
    uint64_t number;
    if (!quorate_number(quorate_word(&command), &number)) return quorate_rejectf("no number");
    if (is(verb, "work")) reply = work(number);
    else if (is(verb, "recurse")) reply = quorate_format("%u", recurse(number, false));
    else if (is(verb, "recurse-host")) reply = quorate_format("%u", recurse(number, true));
    else if (is(verb, "allocate")) reply = allocate(number);
    else if (is(verb, "trap")) abort();
    else return quorate_rejectf("unknown command");
    quorate_put(verb, reply);
    quorate_emit("done", reply);
    return quorate_reply(reply);
}

static quorate_answer query(quorate_bytes request) {
    return quorate_get(request, &stored) ? quorate_reply(stored) : quorate_replyf("");
}

QUORATE_STORE_MACHINE(apply, query)
