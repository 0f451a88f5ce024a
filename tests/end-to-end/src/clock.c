/* An LD_PRELOAD library that shifts a node's clocks. CLOCK_REALTIME is shifted by SHIFT_SECONDS. CLOCK_BOOTTIME,
 * which advances while a machine is suspended, is shifted by the seconds currently in the file that SUSPENSION
 * names. CLOCK_MONOTONIC is unchanged. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

typedef int clock_function(clockid_t, struct timespec *);

static clock_function *original;
static time_t shift;
static const volatile int64_t *suspended;

__attribute__((constructor)) static void prepare(void) {
    const char *seconds = getenv("SHIFT_SECONDS");
    const char *suspension = getenv("SUSPENSION");
    original = (clock_function *)dlsym(RTLD_NEXT, "clock_gettime");
    shift = seconds ? atoll(seconds) : 0;
    int file = suspension && !suspended ? open(suspension, O_RDONLY) : -1;
    if (file < 0) return;
    void *shared = mmap(NULL, sizeof *suspended, PROT_READ, MAP_SHARED, file, 0);
    if (shared != MAP_FAILED) suspended = shared;
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (!original) prepare();
    int failed = original(clock, now);
    if (!failed && clock == CLOCK_REALTIME) now->tv_sec += shift;
    if (!failed && clock == CLOCK_BOOTTIME && suspended) now->tv_sec += *suspended;
    return failed;
}
