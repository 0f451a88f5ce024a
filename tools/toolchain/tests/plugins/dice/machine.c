/* Replies with a value from the source of random numbers that the request names. */
#include "quorate/quorate.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is(quorate_bytes request, const char *name) {
    return request.length == strlen(name) && !memcmp(request.data, name, request.length);
}

static quorate_answer query(quorate_bytes source) {
    uint32_t value = 0;
    if (is(source, "rand")) value = rand();
    if (is(source, "random")) value = random();
    if (is(source, "arc4random")) value = arc4random();
    if (is(source, "arc4random_uniform")) value = arc4random_uniform(UINT32_MAX);
    if (is(source, "arc4random_buf")) arc4random_buf(&value, sizeof(value));
    if (is(source, "getentropy") && getentropy(&value, sizeof(value))) abort();
    return quorate_replyf("%u", value);
}

static quorate_answer apply(quorate_position position, quorate_bytes source) {
    (void)position;
    return query(source);
}

static quorate_answer nothing(void) { return quorate_replyf(""); }

QUORATE_MEMORY_MACHINE(apply, query, nothing, nothing)
