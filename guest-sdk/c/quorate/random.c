/* Without a seed, the C library's generators would give every instance the same numbers. These draw from the host
 * instead. They are weak, so a program that calls srand or srandom links the library's own. */
#include "quorate.h"

#include <stdlib.h>

__attribute__((weak)) int rand(void) { return (int)(quorate_random() & RAND_MAX); }

__attribute__((weak)) long random(void) { return (long)(quorate_random() & INT32_MAX); }
