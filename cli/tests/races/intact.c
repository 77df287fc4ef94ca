// Checks the things that a breakpoint could damage. It has no race.
#include <dlfcn.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static volatile sig_atomic_t traps;

static void expect(bool holds, const char *what) {
    if (!holds) printf("BROKEN: %s\n", what);
}

static bool is_trap_blocked(void) {
    sigset_t mask;
    sigprocmask(SIG_BLOCK, NULL, &mask);
    return sigismember(&mask, SIGTRAP);
}

static void count_trap(int number) {
    expect(number == SIGTRAP && is_trap_blocked(), "a handler does not block its signal");
    traps += 1;
}

static void check_signals(void) {
    sigset_t mask;
    sigfillset(&mask);
    sigprocmask(SIG_BLOCK, &mask, NULL);
    expect(is_trap_blocked(), "SIGTRAP is no longer blocked");
    sigprocmask(SIG_UNBLOCK, &mask, NULL);
    expect(!is_trap_blocked(), "SIGTRAP is still blocked");
    traps = 0;
    __asm__ volatile("int3");
    expect(traps == 1, "the program's own trap was lost");
}

// Each child exits with this status, from code in which its parent has breakpoints.
enum { STATUS = 7 };

static void check_child(pid_t child) {
    int status;
    waitpid(child, &status, 0);
    expect(WIFEXITED(status) && WEXITSTATUS(status) == STATUS, "a child has died");
}

static void check_children(void) {
    pid_t child = fork();
    if (child == 0) {
        check_signals();
        _exit(STATUS);
    }
    check_child(child);
    child = vfork();
    if (child == 0) _exit(STATUS);
    check_child(child);
}

// Data takes the place of a library's code.
static void check_unloading(void) {
    enum { PAGE = 4096 };
    static const char zeros[PAGE];
    void *library = dlopen("libcache.so", RTLD_NOW);
    void (*write_value)(int, const char *, bool) = dlsym(library, "cache_write");
    write_value(0, "value", false);
    dlclose(library);
    void *page = (void *)((long)write_value / PAGE * PAGE);
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;
    expect(mmap(page, PAGE, PROT_READ | PROT_WRITE, flags, -1, 0) == page, "the library is still loaded");
    usleep(20000);
    expect(memcmp(page, zeros, PAGE) == 0, "data has changed");
    munmap(page, PAGE);
}

int main(void) {
    setlinebuf(stdout);
    signal(SIGTRAP, count_trap);
    while (true) {
        check_signals();
        check_children();
        check_unloading();
        puts("round");
    }
}
