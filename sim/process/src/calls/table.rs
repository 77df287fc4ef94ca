//! The one table of system calls. Dispatch, traces, fault points, the seccomp filter and `docs/system-calls.md` derive from it.
//!
//! A row is `name(parameter: Type, …) [mark]… => status;`. A [type](super::arguments) decodes its registers, and decides how a
//! trace shows them. A call without a row fails with `ENOSYS`, and the run's summary names it.
//!
//! | Status | Meaning |
//! |---|---|
//! | `emulated(reply)` | We answer the call. |
//! | `native` | The real kernel runs it without a stop. It must change only the caller, and its result must repeat. |
//! | `watched(reply)` | Like `native`, it takes no time and leaves no record. But it stops, so that we can follow its effect. |
//! | `accepted(reason)`, `accepted(reason, check)` | It has no effect. It returns 0, unless the check fails. |
//! | `refused(ERRNO, reason)` | It fails, and counts as a [probe](crate::Gap::is_probe). |
//!
//! | Mark | Meaning |
//! |---|---|
//! | `announced Effect(target)` | It has this [effect](FileCall) on a [file](super::disk::Target), and a fault can wait for it. `if flags has FLAG` may follow. |
//! | `silent Effect(target)` | The same, but no fault can wait for it. |
//! | `native if flags has FLAG` | With this flag, it is native. |
//! | `idle` | Runtimes make it when they have no work. See [`crate::polling`]. |
//! | `undigested` | The digest leaves out its result: an address or the size of a listing. An unrelated file beside a script changes both. |
//!
//! To add a call, write its handler and its structs in the file of its subject, and add a row. Then run
//! `UPDATE_GOLDENFILES=1 cargo test -p seedbed-process`, which rewrites the manual's page.

use sim::SyncScope;
use sim::fault::FileCall;

use super::arguments::*;
use super::disk::{Mapped, SocketFile, WholeDisk};
use super::row::{Mark, Parameter, Row, Section, Status, table};
use super::*;
use crate::abi::*;
use crate::epoll::EpollEvent;
use crate::signal::{SignalAction, SignalSet};
use crate::trace::USER_ID;

const NO_FOLLOW: Flags = Flags(libc::AT_SYMLINK_NOFOLLOW);
const CREATE: Flags = Flags(libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC);

const NO_ATTRIBUTES: &str = "The simulated disk keeps no modes, owners or chosen times.";
const HINT: &str = "It is a hint, and promises no durability.";
const NO_SWAP: &str = "The machine never swaps.";
const ONE_THREAD: &str = "One thread runs at a time, and the seed decides which.";
const LASTING_SEGMENT: &str =
    "A segment stays mapped until its process ends. Commands other than `IPC_RMID` fail.";
const OPTIONAL: &str = "Libraries fall back to older calls, or do without.";

table! { |call|
"Reading and writing" {
    read(fd: Fd, buffer: Buffer) => emulated(call.read(fd, &[buffer], None).await);
    pread64(fd: Fd, buffer: Buffer, at: u64) => emulated(call.read(fd, &[buffer], Some(at)).await);
    readv(fd: Fd, buffers: Array<Span>) => emulated(call.read(fd, &call.vectors(buffers)?, None).await);
    preadv(fd: Fd, buffers: Array<Span>, at: u64) => emulated(call.read(fd, &call.vectors(buffers)?, Some(at)).await);
    write(fd: Fd, data: Data) [announced Write(fd)] => emulated(call.write(fd, &[data], None).await);
    pwrite64(fd: Fd, data: Data, at: u64) [announced Write(fd)] => emulated(call.write(fd, &[data], Some(at)).await);
    writev(fd: Fd, data: DataArray) [announced Write(fd)] => emulated(call.write(fd, &call.vectors(data)?, None).await);
    pwritev(fd: Fd, data: DataArray, at: u64) [announced Write(fd)]
        => emulated(call.write(fd, &call.vectors(data)?, Some(at)).await);
    pwritev2(fd: Fd, data: DataArray, at: u64, _at_high: u64, flags: Flags) [announced Write(fd)]
        => emulated(call.write_with_flags(fd, &call.vectors(data)?, at, flags).await);
    copy_file_range(_from: Plain<Fd>, _at: Ptr<u64>) => refused(ENOSYS, OPTIONAL);
    io_uring_setup(_entries: u32, _settings: Ptr<()>) => refused(ENOSYS, OPTIONAL);
}

"Descriptors" {
    close(fd: Fd) => emulated(call.close(fd));
    close_range(first: u32, last: u32, flags: Flags) => emulated(call.close_range(first..=last, flags));
    dup(fd: Fd) => emulated(call.duplicate(fd, 0, false));
    dup2(fd: Fd, target: Plain<Fd>) => emulated(call.duplicate_onto(fd, target, None));
    dup3(fd: Fd, target: Plain<Fd>, flags: Flags) => emulated(call.duplicate_onto(fd, target, Some(flags)));
    fcntl(fd: Fd, command: i32, argument: Variadic) => emulated(call.fcntl(fd, command, argument).await);
    ioctl(fd: Fd, request: u32, argument: Variadic) => emulated(call.ioctl(fd, request, argument));
    pipe(pair: FdPair) => emulated(call.pipe(pair, Flags::NONE));
    pipe2(pair: FdPair, flags: Flags) => emulated(call.pipe(pair, flags));
    eventfd(value: u32) => emulated(call.eventfd(value, Flags::NONE));
    eventfd2(value: u32, flags: Flags) => emulated(call.eventfd(value, flags));
}

"Waiting for descriptors" {
    epoll_create(_size: i32) => emulated(call.epoll_create(Flags::NONE));
    epoll_create1(flags: Flags) => emulated(call.epoll_create(flags));
    epoll_ctl(fd: Fd, operation: i32, target: Plain<Fd>, event: Ptr<EpollEvent>)
        => emulated(call.epoll_ctl(fd, operation, target, event));
    epoll_wait(fd: Fd, events: Array<EpollEvent>, timeout: Millis) [idle]
        => emulated(call.epoll_wait(fd, events, call.after_millis(timeout)).await);
    epoll_pwait(fd: Fd, events: Array<EpollEvent>, timeout: Millis, mask: Ptr<SignalSet>) [idle]
        => emulated(call.masked(mask)?.epoll_wait(fd, events, call.after_millis(timeout)).await);
    epoll_pwait2(fd: Fd, events: Array<EpollEvent>, timeout: TimespecPtr, mask: Ptr<SignalSet>) [idle]
        => emulated(call.masked(mask)?.epoll_wait(fd, events, call.after(timeout)?).await);
    poll(list: Array<poll::PollFd>, timeout: Millis) => emulated(call.poll(list, call.after_millis(timeout)).await);
    ppoll(list: Array<poll::PollFd>, timeout: TimespecPtr, mask: Ptr<SignalSet>)
        => emulated(call.masked(mask)?.poll(list, call.after(timeout)?).await);
    select(count: i32, reads: Ptr<u8>, writes: Ptr<u8>, others: Ptr<u8>, timeout: TimevalPtr)
        => emulated(call.select(count, [reads, writes, others], call.after(timeout)?).await);
    pselect6(count: i32, reads: Ptr<u8>, writes: Ptr<u8>, others: Ptr<u8>, timeout: TimespecPtr, mask: Ptr<Ptr<SignalSet>>)
        => emulated(call.masked_indirectly(mask)?.select(count, [reads, writes, others], call.after(timeout)?).await);
}

"Sockets" {
    socket(family: Family, kind: SocketType, _protocol: i32) => emulated(call.socket(family, kind));
    socketpair(family: Family, kind: SocketType, _protocol: i32, pair: FdPair)
        => emulated(call.socketpair(family, kind, pair));
    bind(fd: Fd, name: Name) [silent Create(SocketFile(name))] => emulated(call.bind(fd, name).await);
    listen(fd: Fd, backlog: u32) => emulated(call.listen(fd, backlog));
    accept(fd: Fd, peer: NameSlot) => emulated(call.accept(fd, peer, Flags::NONE).await);
    accept4(fd: Fd, peer: NameSlot, flags: Flags) => emulated(call.accept(fd, peer, flags).await);
    connect(fd: Fd, name: Name) => emulated(call.connect(fd, name).await);
    shutdown(fd: Fd, how: i32) => emulated(call.shutdown(fd, how));
    getsockname(fd: Fd, name: NameSlot) => emulated(call.socket_name(fd, name, false));
    getpeername(fd: Fd, name: NameSlot) => emulated(call.socket_name(fd, name, true));
    setsockopt(fd: Fd, level: i32, option: i32, value: Span) => emulated(call.set_option(fd, level, option, value));
    getsockopt(fd: Fd, level: i32, option: i32, value: Slot) => emulated(call.get_option(fd, level, option, value));
    sendto(fd: Fd, data: Data, flags: Flags, to: Name) => emulated(call.send_to(fd, &[data], flags, to).await);
    recvfrom(fd: Fd, buffer: Buffer, flags: Flags, from: NameSlot)
        => emulated(call.receive_from(fd, &[buffer], flags, from).await);
    sendmsg(fd: Fd, message: Ptr<sockets::Message>, flags: Flags)
        => emulated(call.send_message(fd, message, flags).await);
    recvmsg(fd: Fd, message: Ptr<sockets::Message>, flags: Flags)
        => emulated(call.receive_message(fd, message, flags).await);
}

"Paths" {
    open(path: Path, flags: OpenFlags)
        [announced Create(path) if flags has O_CREAT] [announced Resize(path) if flags has O_TRUNC]
        => emulated(call.open(path, flags).await);
    openat(path: PathAt, flags: OpenFlags)
        [announced Create(path) if flags has O_CREAT] [announced Resize(path) if flags has O_TRUNC]
        => emulated(call.open(path, flags).await);
    creat(path: Path, _mode: Mode) [announced Create(path)] [announced Resize(path)]
        => emulated(call.open(path, CREATE).await);
    stat(path: Path, status: Ptr<paths::Stat>) => emulated(call.stat(path, status, Flags::NONE).await);
    lstat(path: Path, status: Ptr<paths::Stat>) => emulated(call.stat(path, status, NO_FOLLOW).await);
    newfstatat(path: PathAt, status: Ptr<paths::Stat>, flags: Flags) => emulated(call.stat(path, status, flags).await);
    fstat(fd: Fd, status: Ptr<paths::Stat>) => emulated(call.fstat(fd, status).await);
    statx(_path: Plain<PathAt>) => refused(ENOSYS, OPTIONAL);
    access(path: Path, wanted: Plain<Mode>) => emulated(call.access(path, wanted).await);
    faccessat | faccessat2(path: PathAt, wanted: Plain<Mode>) => emulated(call.access(path, wanted).await);
    readlink(path: Path, buffer: Buffer) => emulated(call.read_link(path, buffer).await);
    readlinkat(path: PathAt, buffer: Buffer) => emulated(call.read_link(path, buffer).await);
    mkdir(path: Path, _mode: Mode) [announced Create(path)] => emulated(call.make_directory(path).await);
    mkdirat(path: PathAt, _mode: Mode) [announced Create(path)] => emulated(call.make_directory(path).await);
    unlink(path: Path) [announced Remove(path)] => emulated(call.remove(path, Flags::NONE).await);
    rmdir(path: Path) [announced Remove(path)] => emulated(call.remove(path, Flags(libc::AT_REMOVEDIR)).await);
    unlinkat(path: PathAt, flags: Flags) [announced Remove(path)] => emulated(call.remove(path, flags).await);
    rename(from: Path, to: Path) [announced Rename(to)] => emulated(call.rename(from, to, Flags::NONE).await);
    renameat(from: PathAt, to: PathAt) [announced Rename(to)] => emulated(call.rename(from, to, Flags::NONE).await);
    renameat2(from: PathAt, to: PathAt, flags: Flags) [announced Rename(to)]
        => emulated(call.rename(from, to, flags).await);
    link(from: Path, to: Path) [announced Create(to)] => emulated(call.link(from, to).await);
    linkat(from: PathAt, to: PathAt, _flags: Flags) [announced Create(to)] => emulated(call.link(from, to).await);
    truncate(path: Path, len: u64) [announced Resize(path)] => emulated(call.truncate(path, len).await);
    chmod(path: Path, _mode: Mode) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    fchmodat(path: PathAt, _mode: Plain<Mode>) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    chown | lchown(path: Path, _user: u32, _group: u32) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    fchownat(path: PathAt, _user: u32) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    utime(path: Path, _times: Ptr<libc::utimbuf>) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    utimes(path: Path, _times: Ptr<[Timeval; 2]>) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    utimensat(path: PathAt, _times: Ptr<[Timespec; 2]>) => accepted(NO_ATTRIBUTES, call.check_writable(path).await);
    getcwd(buffer: Buffer) => emulated(call.current_directory(buffer));
    chdir(path: Path) => emulated(call.change_directory(call.path(path)?).await);
    fchdir(fd: Fd) => emulated(call.change_directory(call.directory(fd)?).await);
    statfs(path: Path, status: Ptr<paths::StatFs>) => emulated(call.statfs(path, status));
    fstatfs(fd: Fd, status: Ptr<paths::StatFs>) => emulated(call.put_statfs(status, call.is_on_disk(fd)?));
}

"Open files" {
    lseek(fd: Fd, offset: u64, whence: i32) => emulated(call.seek(fd, offset, whence).await);
    getdents64(fd: Fd, entries: Span) [undigested] => emulated(call.read_directory(fd, entries).await);
    fsync(fd: Fd) [announced Sync(fd)] => emulated(call.sync(fd, SyncScope::All).await);
    fdatasync(fd: Fd) [announced Sync(fd)] => emulated(call.sync(fd, SyncScope::Data).await);
    sync() [announced Sync(WholeDisk)] => emulated(call.sync_all().await.or(Ok(0)));
    syncfs(fd: Fd) [announced Sync(WholeDisk)] => emulated(call.sync_file_system(fd).await);
    ftruncate(fd: Fd, len: u64) [announced Resize(fd)] => emulated(call.resize(fd, len).await);
    fallocate(fd: Fd, mode: Flags, offset: u64, len: u64) [announced Resize(fd)]
        => emulated(call.allocate(fd, mode, offset, len).await);
    flock(fd: Fd, operation: Plain<Flags>) => emulated(call.flock(fd, operation).await);
    fadvise64 | sync_file_range(fd: Fd, _offset: u64, _len: u64, _flags: Flags) => accepted(HINT, call.description(fd));
    readahead(fd: Fd, _offset: u64, _len: u64) => accepted(HINT, call.description(fd));
    fchmod(fd: Fd, _mode: Mode) => accepted(NO_ATTRIBUTES, call.description(fd));
    fchown(fd: Fd, _user: u32, _group: u32) => accepted(NO_ATTRIBUTES, call.description(fd));
}

"Memory" {
    brk(_end: Ptr<u8>) => native;
    mmap(range: Span, protection: Plain<Flags>, flags: Flags, fd: Fd, offset: u64)
        [native if flags has MAP_ANONYMOUS] [undigested]
        => emulated(call.mmap(range, protection, flags, fd, offset).await);
    munmap(_range: Span) => native;
    mremap(range: Span, new_len: u64, flags: Flags, new_start: Ptr<u8>)
        => watched(call.mremap(range, new_len, flags, new_start));
    mprotect(range: Span, protection: Flags) => watched(call.mprotect(range, protection));
    madvise(_range: Span, _advice: i32) => native;
    msync(range: Span, flags: Flags) [announced Sync(Mapped(range)) if flags has MS_SYNC]
        => emulated(call.msync(range, flags).await);
    shmget(_key: i32, len: u64, flags: Flags) => emulated(call.create_segment(len, flags));
    shmat(id: u32, _start: Ptr<u8>, _flags: Flags) [undigested] => emulated(call.attach_segment(id));
    shmctl(_id: u32, command: i32, _status: Ptr<libc::shmid_ds>)
        => accepted(LASTING_SEGMENT, memory::check_removal(command));
    shmdt(_start: Ptr<u8>) => accepted(LASTING_SEGMENT);
    mlock | munlock(_range: Span) => accepted(NO_SWAP);
    mlockall(_flags: Plain<Flags>) => accepted(NO_SWAP);
    membarrier(_command: i32, _flags: Plain<Flags>) => accepted(ONE_THREAD);
    pkey_alloc(_flags: Plain<Flags>, _rights: u32) => refused(ENOSYS, OPTIONAL);
}

"Processes and threads" {
    clone(flags: Flags, stack: Ptr<u8>, parent_word: Ptr<i32>, child_word: Ptr<i32>, tls: Ptr<u8>)
        => emulated(call.clone_thread(flags, stack, parent_word, child_word, tls).await);
    clone3(_arguments: Span) => refused(ENOSYS, OPTIONAL);
    fork() => emulated(call.fork(Flags::NONE).await);
    vfork() => emulated(call.fork(Flags(libc::CLONE_VM | libc::CLONE_VFORK)).await);
    execve(path: Path, words: Ptr<Ptr<u8>>, environment: Ptr<Ptr<u8>>)
        => emulated(call.exec(path, words, environment).await);
    exit(status: i32) => emulated(call.exit_thread(status).await);
    exit_group(status: i32) => emulated(call.exit_process(status));
    wait4(selector: Selector, status: Ptr<i32>, flags: Flags, usage: Ptr<libc::rusage>)
        => emulated(call.wait_for_child(selector, status, flags, usage).await);
    waitid(kind: u32, id: Pid, record: Ptr<SignalRecord>, flags: Flags)
        => emulated(call.wait_for_record(kind, id, record, flags).await);
    set_tid_address(word: Ptr<i32>) => emulated(call.set_tid_address(word));
    set_robust_list(_head: Span) => native;
    arch_prctl(_option: i32, _argument: Variadic) => native;
    rseq(_area: Span) => refused(ENOSYS, OPTIONAL);
    gettid() => emulated(Ok(call.thread.id as u64));
    getpid() => emulated(Ok(call.thread.process.id as u64));
    getppid() => emulated(Ok(call.thread.process.parent.get() as u64));
    getpgrp() => emulated(call.group_of(Pid::CALLER));
    getpgid | getsid(process: Pid) => emulated(call.group_of(process));
    setpgid(process: Pid, group: Pid) => emulated(call.set_group(process, group).map(|_| 0));
    setsid() => emulated(call.set_group(Pid::CALLER, Pid::CALLER));
    futex(word: Ptr<u32>, operation: FutexOperation, value: u32, limit: Variadic, other: Hidden<Ptr<u32>>, third: Hidden<u32>)
        [idle] => emulated(call.futex(word, operation, value, limit, other, third).await);
    sched_yield() => emulated(call.yield_now().await);
}

"Signals" {
    rt_sigaction(signal: SignalNumber, new: Ptr<SignalAction>, old: Ptr<SignalAction>)
        => emulated(call.set_action(signal, new, old));
    rt_sigprocmask(how: i32, new: Ptr<SignalSet>, old: Ptr<SignalSet>, len: Hidden<u64>)
        => emulated(call.set_mask(how, new, old, len));
    rt_sigpending(set: Ptr<SignalSet>) => emulated(call.pending_signals(set));
    rt_sigsuspend(mask: Ptr<SignalSet>) => emulated(call.masked(mask)?.pause().await);
    rt_sigreturn() => native;
    sigaltstack(_new: Ptr<libc::stack_t>, _old: Ptr<libc::stack_t>) => native;
    pause() => emulated(call.pause().await);
    rt_sigtimedwait(set: Ptr<SignalSet>, record: Ptr<SignalRecord>, timeout: TimespecPtr)
        => emulated(call.wait_for_signal(set, record, call.after(timeout)?).await);
    signalfd4(fd: Fd, set: Ptr<SignalSet>, _len: u64, flags: Flags) => emulated(call.signalfd(fd, set, flags));
    kill(selector: Selector, signal: SignalNumber) => emulated(call.kill(selector, signal));
    tkill(thread: Pid, signal: SignalNumber) => emulated(call.kill_thread(thread, signal));
    tgkill(_process: Pid, thread: Pid, signal: SignalNumber) => emulated(call.kill_thread(thread, signal));
}

"Time" {
    clock_gettime(clock: Clock, time: TimespecPtr) => emulated(call.put_time(time, call.clock(clock)));
    gettimeofday(time: TimevalPtr, zone: Ptr<time::Timezone>) => emulated(call.time_of_day(time, zone));
    time(seconds: Ptr<u64>) => emulated(call.seconds(seconds));
    clock_getres(_clock: Clock, resolution: TimespecPtr) => emulated(call.put_time(resolution, 1));
    nanosleep(time: TimespecPtr, left: Ptr<Timespec>) [idle]
        => emulated(call.sleep(Clock::MONOTONIC, Flags::NONE, time, left).await);
    clock_nanosleep(clock: Clock, flags: Flags, time: TimespecPtr, left: Ptr<Timespec>) [idle]
        => emulated(call.sleep(clock, flags, time, left).await);
    alarm(seconds: u32) => emulated(call.alarm(seconds));
    setitimer(which: i32, new: Ptr<TimerSetting<Timeval>>, old: Ptr<TimerSetting<Timeval>>)
        => emulated(call.set_interval_timer(which, new, old));
    timerfd_create(clock: Clock, flags: Flags) => emulated(call.create_timer(clock, flags));
    timerfd_settime(fd: Fd, flags: Flags, new: Ptr<TimerSetting<Timespec>>, old: Ptr<TimerSetting<Timespec>>)
        => emulated(call.set_timer(fd, flags, new, old));
}

"The machine and the user" {
    getuid | geteuid | getgid | getegid() => emulated(Ok(USER_ID));
    getresuid | getresgid(real: Ptr<u32>, effective: Ptr<u32>, saved: Ptr<u32>)
        => emulated(call.put_user_ids([real, effective, saved]));
    getgroups(_count: i32, _list: Ptr<u32>) => emulated(Ok(0));
    capget(_header: Ptr<()>, _data: Ptr<()>) => refused(ENOSYS, OPTIONAL);
    sched_getscheduler(_process: Pid) => emulated(Ok(libc::SCHED_OTHER as u64));
    sched_getparam(_process: Pid, settings: Ptr<libc::sched_param>) => emulated(call.put_zeros(settings));
    sched_getaffinity(_process: Pid, _len: u32, set: Ptr<u64>) => emulated(call.affinity(set));
    sched_setaffinity(_process: Pid, _len: u32, _set: Ptr<u64>) => accepted(ONE_THREAD);
    getpriority(_which: i32, _id: Pid) => emulated(Ok(20));
    setpriority(_which: i32, _id: Pid, _priority: i32) => accepted(ONE_THREAD);
    umask(mask: Mode) => emulated(call.umask(mask));
    uname(names: Ptr<machine::SystemNames>) => emulated(call.uname(names));
    sysinfo(facts: Ptr<machine::SysInfo>) => emulated(call.sysinfo(facts));
    getrusage(_who: i32, usage: Ptr<libc::rusage>) => emulated(call.put_zeros(usage));
    times(usage: Ptr<libc::tms>) => emulated(call.times(usage));
    getcpu(core: Ptr<u32>, node: Ptr<u32>) => emulated(call.put(core, 0).and(call.put(node, 0)));
    getrandom(buffer: Buffer, _flags: Flags) => emulated(call.random(buffer));
    getrlimit(resource: u32, old: Ptr<Limit>) => emulated(call.limit(resource, Ptr::NULL, old));
    setrlimit(resource: u32, new: Ptr<Limit>) => emulated(call.limit(resource, new, Ptr::NULL));
    prlimit64(_process: Pid, resource: u32, new: Ptr<Limit>, old: Ptr<Limit>)
        => emulated(call.limit(resource, new, old));
    prctl(option: i32, _argument: Variadic) => emulated(call.prctl(option));
}
}
