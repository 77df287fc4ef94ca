// The race of this program lies in the shared library `cache.c`.
#include "server.h"

void cache_read(int key, char *value, bool is_fixed);
void cache_write(int key, const char *value, bool appends);

static void handle(enum Method method, int key, const char *body, char *answer) {
    if (method == GET) {
        cache_read(key, answer, is_fixed);
    } else {
        cache_write(key, body, method == APPEND);
    }
}
