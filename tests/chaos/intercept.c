/* An LD_PRELOAD library that makes a node's disk fail or stall, and shifts its wall clock.
 *
 * A test controls it at runtime through the small file named by CHAOS_CONTROL. The next `sync_errors` syncs of files
 * whose path contains `sync_path` fail. Every sync is delayed by `sync_delay_ms`, and every unlink and rename by
 * `name_delay_ms`. A shorter delay also applies to the calls that are waiting.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define STEP_MS 50

struct control {
    _Atomic int64_t clock_skew_ms;
    _Atomic int64_t sync_errors;
    _Atomic int64_t sync_delay_ms;
    char sync_path[240];
    _Atomic int64_t name_delay_ms;
};

static struct control *control;
static int (*real_fdatasync)(int);
static int (*real_fsync)(int);
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void load(void)
{
    real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
    real_fsync = dlsym(RTLD_NEXT, "fsync");
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    const char *path = getenv("CHAOS_CONTROL");
    int descriptor = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    if (descriptor < 0)
        return;
    void *mapped = mmap(NULL, sizeof(struct control), PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    if (mapped != MAP_FAILED)
        control = mapped;
    close(descriptor);
}

static void stall(_Atomic int64_t *delay_ms)
{
    const struct timespec step = {0, STEP_MS * 1000000};
    for (int64_t waited_ms = 0; waited_ms < atomic_load(delay_ms); waited_ms += STEP_MS)
        nanosleep(&step, NULL);
}

#define STALLED(name, parameters, arguments)              \
    int name parameters                                   \
    {                                                     \
        int (*real) parameters = dlsym(RTLD_NEXT, #name); \
        if (control != NULL)                              \
            stall(&control->name_delay_ms);               \
        return real arguments;                            \
    }

STALLED(unlink, (const char *path), (path))
STALLED(rename, (const char *source, const char *target), (source, target))

static int refused(int descriptor)
{
    char link[64], path[PATH_MAX];
    if (control != NULL)
        stall(&control->sync_delay_ms);
    if (control == NULL || atomic_load(&control->sync_errors) <= 0)
        return 0;
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length < 0)
        return 0;
    path[length] = '\0';
    if (strstr(path, control->sync_path) == NULL)
        return 0;
    if (atomic_fetch_sub(&control->sync_errors, 1) <= 0) {
        atomic_fetch_add(&control->sync_errors, 1);
        return 0;
    }
    errno = EIO;
    return 1;
}

int fdatasync(int descriptor)
{
    return refused(descriptor) ? -1 : real_fdatasync(descriptor);
}

int fsync(int descriptor)
{
    return refused(descriptor) ? -1 : real_fsync(descriptor);
}

int clock_gettime(clockid_t clock, struct timespec *found)
{
    if (real_clock_gettime == NULL) /* asked by another library's constructor */
        real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real_clock_gettime(clock, found);
    if (result == 0 && control != NULL && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        int64_t skew = atomic_load(&control->clock_skew_ms);
        int64_t nanos = found->tv_nsec + skew % 1000 * 1000000;
        int64_t carry = nanos < 0 ? -1 : nanos / 1000000000;
        found->tv_sec += skew / 1000 + carry;
        found->tv_nsec = nanos - carry * 1000000000;
    }
    return result;
}

int gettimeofday(struct timeval *restrict found, void *restrict zone)
{
    struct timespec now;
    (void)zone;
    if (clock_gettime(CLOCK_REALTIME, &now) != 0)
        return -1;
    found->tv_sec = now.tv_sec;
    found->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *found)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (found != NULL)
        *found = now.tv_sec;
    return now.tv_sec;
}
