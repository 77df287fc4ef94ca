// A race without any lock: an append reads a value and stores a longer one. The fix compares and swaps.
#include <stdatomic.h>

#include "server.h"

// A reader may still use an old value, so none is freed.
static char *_Atomic values[KEYS];

static char *joined(const char *first, const char *second) {
    char *both = malloc(TEXT_MAX);
    snprintf(both, TEXT_MAX, "%s%s", first ? first : "", second);
    return both;
}

__attribute__((noinline)) static void append(int key, const char *body) {
    char *old = values[key];
    if (!is_fixed) {
        atomic_store_explicit(&values[key], joined(old, body), memory_order_release);
        return;
    }
    while (!atomic_compare_exchange_weak(&values[key], &old, joined(old, body))) {
    }
}

static void handle(enum Method method, int key, const char *body, char *answer) {
    const char *value = values[key];
    if (method == GET && value) strcpy(answer, value);
    if (method == PUT) atomic_store_explicit(&values[key], joined(NULL, body), memory_order_release);
    if (method == APPEND) append(key, body);
}
