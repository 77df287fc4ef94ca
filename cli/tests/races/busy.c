// Waits in a loop that makes no system call. By default the loop counts its turns in a register.
//
// alone    no thread ends the wait
// memory   the loop counts in memory, and its registers repeat
// calls    the loop calls a function, whose stores change nothing
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static atomic_int flag;

static void *raise_flag(void *unused) {
    usleep(10000);
    flag = 1;
    return unused;
}

__attribute__((noinline)) static long await_flag(void) {
    long turns = 0;
    while (!flag) turns += 1;
    return turns;
}

__attribute__((noinline)) static long count_in_memory(void) {
    static long counter;
#ifdef __aarch64__
    while (!flag) __asm__ volatile("ldr x9, %0; add x9, x9, #256; str x9, %0; mov x9, #0" : "+m"(counter) : : "x9");
#else
    // A sum that keeps its lowest byte also keeps the processor's flags.
    while (!flag) __asm__ volatile("addq $256, %0" : "+m"(counter));
#endif
    return counter / 256;
}

__attribute__((noinline)) static int take_flag(void) { return atomic_exchange(&flag, 0); }

static long call_until_flag(void) {
    while (!take_flag()) {}
    return 0;
}

int main(int count, char **words) {
    const char *mode = count > 1 ? words[1] : "";
    pthread_t thread;
    if (strcmp(mode, "alone") != 0) pthread_create(&thread, NULL, raise_flag, NULL);
    long (*wait)(void) = await_flag;
    if (strcmp(mode, "memory") == 0) wait = count_in_memory;
    if (strcmp(mode, "calls") == 0) wait = call_until_flag;
    long turns = wait();
    // The digest covers the length of this line.
    printf("BROKEN after %*ld turns\n", (int)(turns % 997), turns);
    fflush(stdout);
    pause();
}
