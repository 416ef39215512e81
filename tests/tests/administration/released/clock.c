// Preloaded into a program, this sets its wall clock back by CLOCK_BACK_S seconds.
// It asks the kernel itself: dlsym allocates, and the allocator of Redis reads the clock.

#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static long back_s;

// Read once, because Redis and Postgres overwrite their environment with their titles.
__attribute__((constructor)) static void read_setting(void) {
    const char *text = getenv("CLOCK_BACK_S");
    back_s = text ? atol(text) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        now->tv_sec -= back_s;
    }
    return failed;
}

int gettimeofday(struct timeval *now, void *zone) {
    int failed = syscall(SYS_gettimeofday, now, zone);
    if (!failed) {
        now->tv_sec -= back_s;
    }
    return failed;
}

time_t time(time_t *copy) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (copy) {
        *copy = now.tv_sec;
    }
    return now.tv_sec;
}
