// A deadlock: reads and writes take two locks in opposite orders. The fix takes them in one order.
#include <mutex>
#include <string>

#include "server.h"

static std::mutex values_lock;
static std::string values[KEYS];
static std::mutex counts_lock;
static long reads;
static long writes;

__attribute__((noinline)) static void read_value(int key, char *answer) {
    std::lock_guard first(is_fixed ? values_lock : counts_lock);
    std::lock_guard second(is_fixed ? counts_lock : values_lock);
    reads += 1;
    strcpy(answer, values[key].c_str());
}

__attribute__((noinline)) static void write_value(int key, const char *body, bool appends) {
    std::lock_guard first(values_lock);
    values[key] = appends ? values[key] + body : body;
    std::lock_guard second(counts_lock);
    writes += 1;
}

static void handle(Method method, int key, const char *body, char *answer) {
    if (method == GET) {
        read_value(key, answer);
    } else {
        write_value(key, body, method == APPEND);
    }
}
