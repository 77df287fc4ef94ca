// A lost wake-up: a caller sees that its job is not done, and waits only afterwards. The worker may finish in between.
// The fix tests and waits under one lock.
#include <atomic>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>

#include "server.h"

static std::string values[KEYS];
// The worker takes one job at a time.
static std::mutex turn;
static std::mutex lock;
static std::condition_variable posted;
static std::condition_variable finished;
static std::function<void()> job;
static std::atomic<bool> is_done;

static void work() {
    std::unique_lock guard(lock);
    while (true) {
        posted.wait(guard, [] { return job != nullptr; });
        job();
        job = nullptr;
        is_done = true;
        finished.notify_one();
    }
}

static void post(const std::function<void()> &next) {
    std::lock_guard guard(lock);
    job = next;
    is_done = false;
}

__attribute__((noinline)) static void await_job() {
    if (is_done) return;
    std::unique_lock guard(lock);
    if (is_fixed) {
        finished.wait(guard, [] { return is_done.load(); });
    } else {
        finished.wait(guard);
    }
}

static void handle(Method method, int key, const char *body, char *answer) {
    static std::thread worker(work);
    std::lock_guard guard(turn);
    post([=] {
        if (method == GET) strcpy(answer, values[key].c_str());
        if (method == PUT) values[key] = body;
        if (method == APPEND) values[key] += body;
    });
    posted.notify_one();
    await_job();
}
