// A shared library: a store with a cache. A read fills the cache after it has released the store, so it may bring back
// a value that a write has replaced. The fix holds the store until the cache is filled.
#include <pthread.h>
#include <stdbool.h>
#include <string.h>

enum { KEYS = 256, TEXT_MAX = 4096 };

static pthread_mutex_t store_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t cache_lock = PTHREAD_MUTEX_INITIALIZER;
static char stored[KEYS][TEXT_MAX];
static char cached[KEYS][TEXT_MAX];

void cache_read(int key, char *value, bool is_fixed) {
    pthread_mutex_lock(&cache_lock);
    strcpy(value, cached[key]);
    pthread_mutex_unlock(&cache_lock);
    if (value[0]) return;
    pthread_mutex_lock(&store_lock);
    strcpy(value, stored[key]);
    if (!is_fixed) pthread_mutex_unlock(&store_lock);
    pthread_mutex_lock(&cache_lock);
    strcpy(cached[key], value);
    pthread_mutex_unlock(&cache_lock);
    if (is_fixed) pthread_mutex_unlock(&store_lock);
}

void cache_write(int key, const char *value, bool appends) {
    pthread_mutex_lock(&store_lock);
    if (!appends) stored[key][0] = 0;
    strcat(stored[key], value);
    pthread_mutex_lock(&cache_lock);
    cached[key][0] = 0;
    pthread_mutex_unlock(&cache_lock);
    pthread_mutex_unlock(&store_lock);
}
