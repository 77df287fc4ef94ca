// Reads its own code, as V8 and the self-tests of cryptographic libraries do. It has no race.
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

// It refers to no address, so a copy runs anywhere. Without optimisation, the next function follows it.
static int steps_to_one(int number) {
    int steps = 0;
    for (; number > 1; steps += 1) number = number % 2 ? 3 * number + 1 : number / 2;
    return steps;
}

static unsigned checksum(void) {
    unsigned sum = 0;
    for (const unsigned char *byte = (void *)steps_to_one; byte < (unsigned char *)checksum; byte += 1) {
        sum = 31 * sum + *byte;
    }
    return sum;
}

static int run_copy(int number) {
    enum { PAGE = 4096 };
    void *page = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    memcpy(page, steps_to_one, (char *)checksum - (char *)steps_to_one);
    mprotect(page, PAGE, PROT_READ | PROT_EXEC);
    int steps = ((int (*)(int))page)(number);
    munmap(page, PAGE);
    return steps;
}

int main(int count, char **arguments) {
    if (count != 2) return 2;
    setlinebuf(stdout);
    unsigned first = checksum();
    for (;; usleep(50000)) {
        if (strcmp(arguments[1], "copies") == 0 && run_copy(27) != 111) puts("BROKEN: the copy is wrong");
        if (strcmp(arguments[1], "checks") == 0 && (steps_to_one(27) != 111 || checksum() != first)) {
            puts("BROKEN: the code has changed");
        }
    }
}
