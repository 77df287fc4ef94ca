// Waits in a loop that counts its turns and makes no system call. With an argument, no thread ends the wait.
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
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

int main(int count, char **words) {
    (void)words;
    pthread_t thread;
    if (count == 1) pthread_create(&thread, NULL, raise_flag, NULL);
    // The digest covers the length of this line.
    long turns = await_flag();
    printf("BROKEN after %*ld turns\n", (int)(turns % 997), turns);
    fflush(stdout);
    pause();
}
