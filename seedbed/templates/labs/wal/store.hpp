// A map in memory, and a log of its changes. LAB.md lists the stages.

#pragma once

#include <cerrno>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>

#include <fcntl.h>
#include <unistd.h>

// Throws if a system call has failed, as in `checked(fsync(file))`.
inline long checked(long result) {
    return result >= 0 ? result : throw std::system_error(errno, std::generic_category());
}

[[noreturn]] inline void todo(const std::string& what) { throw std::logic_error("not yet implemented: " + what); }

class Store {
public:
    Store() {
        // Stage log: open a file in the working folder, and apply its records in order.
        // Stage sync: sync the file. Open the folder "." and sync it too, which makes the name durable.
        //     A power loss can leave a last record that is short or holds zeros. Cut it off the file.
        // Stage damage: do the same with a record that has a wrong checksum.
        // Stage errors: let every error of the disk end the process. Never retry a failed sync.
    }

    std::optional<std::string> get(const std::string& key) { todo("stage memory: return the key's value"); }

    // Sets a key, or deletes it if `value` is `std::nullopt`. The client gets its answer when this returns.
    void write(const std::string& key, const std::optional<std::string>& value) {
        // Stage log: first append a record with the change. `::write` may write only a part of its bytes.
        // Stage sync: sync the file.
        // Stage damage: give the record a length and a checksum, such as FNV-1a.
        // Stage checkpoint: call `checkpoint` when the log has grown by 32 KiB.
        todo("stage memory: change the map");
    }

private:
    // Replaces the log by a new file with one record for each pair. A power loss must leave one of the two whole.
    void checkpoint() {
        todo("stage checkpoint: write and sync a temporary file, rename it, and sync the folder");
    }

    std::map<std::string, std::string> pairs;
    // Stage log: add the open file.
};
