// Sets up each kind of state that `fork` does not copy, and then checks it again and again.
//
// Each counter must equal the private one. A branch that has changed its template breaks that for the next branch.
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <xmmintrin.h>

#define CHECK(claim) do { if (!(claim)) printf("BROKEN: %s\n", #claim); } while (0)

enum { PAGE = 4096, WORDS = PAGE / sizeof(long), MARK = 7 };

static atomic_int has_answered;

static volatile long *map(int sharing, int file) {
    return mmap(NULL, 2 * PAGE, PROT_READ | PROT_WRITE, sharing | (file < 0 ? MAP_ANONYMOUS : 0), file, 0);
}

// It reads the page of clocks, which the supervisor shares with its guests.
static long microseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void *keep_own_state(void *unused) {
    static char room[1 << 16];
    stack_t stack = {.ss_sp = room, .ss_size = sizeof room};
    sigaltstack(&stack, NULL);
    sigset_t mask;
    sigemptyset(&mask);
    sigaddset(&mask, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &mask, NULL);
    _MM_SET_ROUNDING_MODE(_MM_ROUND_UP);
    for (;;) {
        usleep(30000);
        sigaltstack(NULL, &stack);
        CHECK(stack.ss_sp == room);
        pthread_sigmask(SIG_BLOCK, NULL, &mask);
        CHECK(sigismember(&mask, SIGUSR1));
        CHECK(_MM_GET_ROUNDING_MODE() == _MM_ROUND_UP);
        has_answered = 1;
    }
    return unused;
}

int main(void) {
    setlinebuf(stdout);
    int file = open("counter", O_RDWR | O_CREAT, 0600);
    int memory = memfd_create("counter", 0);
    CHECK(ftruncate(file, 2 * PAGE) == 0 && ftruncate(memory, 2 * PAGE) == 0);
    volatile long *of_file = map(MAP_SHARED, file);
    volatile long *view = map(MAP_PRIVATE, file);
    volatile long *of_closed = map(MAP_SHARED, memory);
    volatile long *anonymous = map(MAP_SHARED, -1);
    volatile long *wiped = map(MAP_PRIVATE, -1);
    close(memory);
    madvise((void *)wiped, PAGE, MADV_WIPEONFORK);
    wiped[0] = MARK;
    view[WORDS] = MARK;
    pthread_t thread;
    pthread_create(&thread, NULL, keep_own_state, NULL);
    for (long round = 0;; round += 1) {
        CHECK(of_file[0] == round);
        CHECK(of_closed[0] == round);
        CHECK(anonymous[0] == round);
        // A private mapping follows its file, except in the pages that it has changed.
        CHECK(view[0] == round);
        CHECK(view[WORDS] == MARK);
        CHECK(wiped[0] == MARK);
        if (fork() == 0) {
            CHECK(wiped[0] == 0);
            of_file[0] += 1;
            of_closed[0] += 1;
            anonymous[0] += 1;
            exit(0);
        }
        wait(NULL);
        long stored = 0;
        CHECK(pread(file, &stored, sizeof stored, 0) > 0 && stored == round + 1);
        if (round == 1) printf("ready\n");
        // Only the watchdog ends this wait.
        if (round == 3) while (!atomic_exchange(&has_answered, 0)) {}
        has_answered = 0;
        long before = microseconds();
        usleep(100000);
        CHECK(microseconds() - before > 50000);
    }
}
