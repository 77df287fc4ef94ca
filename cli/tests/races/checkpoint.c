// One thread advances an index and then applies the entry. Another saves both now and then. A saved pair that does not
// match is soon replaced, so only a kill during a stall can show it.
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long applied_index;
static long applied_entries;

static void *apply(void *unused) {
    while (1) {
        usleep(5000);
        pthread_mutex_lock(&lock);
        applied_index += 1;
        pthread_mutex_unlock(&lock);
        pthread_mutex_lock(&lock);
        applied_entries += 1;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

static void save(void) {
    FILE *file = fopen("state.new", "w");
    pthread_mutex_lock(&lock);
    fprintf(file, "%ld %ld", applied_index, applied_entries);
    pthread_mutex_unlock(&lock);
    fclose(file);
    rename("state.new", "state");
}

int main(void) {
    setlinebuf(stdout);
    FILE *file = fopen("state", "r");
    if (file) {
        int fields = fscanf(file, "%ld %ld", &applied_index, &applied_entries);
        if (fields != 2 || applied_index != applied_entries) puts("BROKEN: an entry was skipped");
        fclose(file);
    }
    pthread_t thread;
    pthread_create(&thread, NULL, apply, NULL);
    while (1) {
        usleep(20000);
        save();
    }
}
