/* The C library's generators keep a state in the instance, so their numbers would repeat, or depend on how commands
 * are batched. These draw from the host instead. They are weak, so a program that calls srand or srandom links the
 * library's own. */
#include "quorate.h"

#include <stdlib.h>
#include <string.h>

__attribute__((weak)) int rand(void) { return (int)(quorate_random() & RAND_MAX); }

__attribute__((weak)) long random(void) { return (long)(quorate_random() & INT32_MAX); }

__attribute__((weak)) uint32_t arc4random(void) { return (uint32_t)quorate_random(); }

/* The remainder of 64 bits has a bias of at most 2^-32. */
__attribute__((weak)) uint32_t arc4random_uniform(uint32_t bound) { return bound ? (uint32_t)(quorate_random() % bound) : 0; }

__attribute__((weak)) void arc4random_buf(void *buffer, size_t length) {
    for (size_t filled = 0; filled < length; filled += sizeof(uint64_t)) {
        uint64_t bits = quorate_random();
        memcpy((char *)buffer + filled, &bits, length - filled < sizeof(bits) ? length - filled : sizeof(bits));
    }
}
