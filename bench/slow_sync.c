// Preloaded into the nodes, this adds SLOW_SYNC_MS milliseconds to each sync of a file or a directory.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int slowly(long call, int descriptor) {
    usleep(1000 * atoi(getenv("SLOW_SYNC_MS")));
    return syscall(call, descriptor);
}

int fsync(int descriptor) { return slowly(SYS_fsync, descriptor); }

int fdatasync(int descriptor) { return slowly(SYS_fdatasync, descriptor); }
