//! The one table of system calls. Dispatch, traces, fault points, the seccomp filter and `docs/reference/system-calls.md` derive from it.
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
//! | `native if flags has FLAG and range is small` | With this flag and less than 2 MiB, it is native. |
//! | `idle` | Runtimes make it when they have no work. See [`crate::scheduler`]. |
//! | `reads clock` | It only reads a clock, so the [steps](crate::trace::FIRST_READ_NANOS) of such reads keep growing. |
//! | `undigested` | The digest leaves out its result: an address or the size of a listing. An unrelated file beside a script changes both. |
//!
//! To add a call, write its handler and its structs in the file of its subject, and add a row. Then run
//! `UPDATE_GOLDENFILES=1 cargo test -p seedbed-process`, which rewrites the manual's page.

use sim::fault::FileCall;
use sim::{FileKind, SyncScope};

use super::arguments::*;
use super::disk::{Mapped, SocketFile, WholeDisk};
use super::file_io::EntryFormat;
use super::io::flags_of_transfer;
use super::row::{Mark, Parameter, Row, Section, Status, table};
use super::users::CapabilityWords;
use super::*;
use crate::abi::*;
use crate::aio::AioEvent;
use crate::arch::layouts::Stat;
use crate::credentials::Principal::{Group, User};
use crate::epoll::EpollEvent;
use crate::signal::{SignalAction, SignalSet};

const NO_FOLLOW: Flags = Flags(libc::AT_SYMLINK_NOFOLLOW);
const CREATE: Flags = Flags(libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC);

const HINT: &str = "It is a hint, and promises no durability.";
const NO_SWAP: &str = "The machine never swaps.";
const ONE_THREAD: &str = "One thread runs at a time, so memory is always in order.";
const OPTIONAL: &str = "Older kernels lack it too. Libraries fall back to other calls, or do without.";
const NO_NUMA: &str = "The kernel is built without NUMA.";
const PRIVILEGED: &str = "It needs privileges, or a container refuses it.";

/// The offset of `preadv2` and `pwritev2`. The value -1 stands for the file's position (readv(2)).
fn unless_current(offset: u64) -> Option<u64> {
    (offset != u64::MAX).then_some(offset)
}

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
    preadv2(fd: Fd, buffers: Array<Span>, at: u64, _at_high: u64, flags: Flags)
        => emulated(call.read_as(fd, &call.vectors(buffers)?, unless_current(at), flags_of_transfer(flags)?).await);
    pwritev2(fd: Fd, data: DataArray, at: u64, _at_high: u64, flags: Flags) [announced Write(fd)]
        => emulated(call.write_as(fd, &call.vectors(data)?, unless_current(at), flags_of_transfer(flags)?).await);
    sendfile(to: Fd, from: Fd, at: Ptr<u64>, len: u64) [announced Write(to)] => emulated(call.send_file(to, from, at, len).await);
    copy_file_range(from: Fd, from_at: Ptr<u64>, to: Fd, to_at: Ptr<u64>, len: u64, flags: Flags) [announced Write(to)]
        => emulated(call.copy_range((from, from_at), (to, to_at), len, flags).await);
    splice(from: Fd, from_at: Ptr<u64>, to: Fd, to_at: Ptr<u64>, len: u64, flags: Flags) [announced Write(to)]
        => emulated(call.splice((from, from_at), (to, to_at), len, flags, false).await);
    tee(from: Fd, to: Fd, len: u64, flags: Flags)
        => emulated(call.splice((from, Ptr::NULL), (to, Ptr::NULL), len, flags, true).await);
    vmsplice(fd: Fd, buffers: Array<Span>, flags: Flags) => emulated(call.splice_memory(fd, &call.vectors(buffers)?, flags).await);
}

"Asynchronous I/O" {
    io_setup(events: u32, id: Ptr<u64>) => emulated(call.set_up_aio(events, id));
    io_destroy(id: u64) => emulated(call.destroy_aio(id).await);
    io_submit(id: u64, count: u64, blocks: Ptr<Ptr<aio::ControlBlock>>) => emulated(call.submit_aio(id, count, blocks).await);
    io_getevents(id: u64, least: u64, most: u64, events: Ptr<AioEvent>, timeout: TimespecPtr) [idle]
        => emulated(call.take_aio_events(id, [least, most], events, call.after(timeout)?).await);
    // Linux cannot cancel a request on a file either.
    io_cancel(_id: u64, _block: Ptr<aio::ControlBlock>) => emulated(Err(Errno::EINVAL.into()));
    io_pgetevents(_id: u64) => refused(ENOSYS, OPTIONAL);
    io_uring_setup(slots: u32, parameters: Ptr<ring::Parameters>) => emulated(call.set_up_ring(slots, parameters));
    io_uring_enter(fd: Fd, count: u32, awaited: u32, flags: Flags, argument: Variadic)
        => emulated(call.enter_ring(fd, count, awaited, flags, argument).await);
    io_uring_register(fd: Fd, command: u32, argument: Variadic, count: u32)
        => emulated(call.register_with_ring(fd, command, argument, count));
}

"Descriptors" {
    close(fd: Fd) => emulated(call.close(fd));
    close_range(first: u32, last: u32, flags: Flags) => emulated(call.close_range(first..=last, flags));
    dup(fd: Fd) => emulated(call.duplicate(fd, 0, false));
    dup2(fd: Fd, target: Fd) => emulated(call.duplicate_onto(fd, target, None));
    dup3(fd: Fd, target: Fd, flags: Flags) => emulated(call.duplicate_onto(fd, target, Some(flags)));
    fcntl(fd: Fd, command: i32, argument: Variadic) => emulated(call.fcntl(fd, command, argument).await);
    ioctl(fd: Fd, request: u32, argument: Variadic) => emulated(call.ioctl(fd, request, argument));
    pipe(pair: FdPair) => emulated(call.pipe(pair, Flags::NONE));
    pipe2(pair: FdPair, flags: Flags) => emulated(call.pipe(pair, flags));
    eventfd(value: u32) => emulated(call.eventfd(value, Flags::NONE));
    eventfd2(value: u32, flags: Flags) => emulated(call.eventfd(value, flags));
    memfd_create(name: Text, flags: Flags) => emulated(call.memory_file(name, flags));
    inotify_init() => emulated(call.inotify(Flags::NONE));
    inotify_init1(flags: Flags) => emulated(call.inotify(flags));
    inotify_add_watch(fd: Fd, path: Path, events: Flags) => emulated(call.add_watch(fd, path, events));
    inotify_rm_watch(fd: Fd, watch: i32) => emulated(call.remove_watch(fd, watch));
}

"Waiting for descriptors" {
    epoll_create(size: i32) => emulated(if size > 0 { call.epoll_create(Flags::NONE) } else { Err(Errno::EINVAL.into()) });
    epoll_create1(flags: Flags) => emulated(call.epoll_create(flags));
    epoll_ctl(fd: Fd, operation: i32, target: Fd, event: Ptr<EpollEvent>)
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
        => emulated(call.select(count, [reads, writes, others], timeout).await);
    pselect6(count: i32, reads: Ptr<u8>, writes: Ptr<u8>, others: Ptr<u8>, timeout: TimespecPtr, mask: Ptr<Ptr<SignalSet>>)
        => emulated(call.masked_indirectly(mask)?.select(count, [reads, writes, others], timeout).await);
}

"Sockets" {
    socket(family: Family, kind: SocketType, protocol: i32) => emulated(call.socket(family, kind, protocol));
    socketpair(family: Family, kind: SocketType, protocol: i32, pair: FdPair)
        => emulated(call.socketpair(family, kind, protocol, pair));
    bind(fd: Fd, name: Name) [announced Create(SocketFile(name))] => emulated(call.bind(fd, name));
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
    sendmsg(fd: Fd, message: Ptr<messages::Message>, flags: Flags)
        => emulated(call.send_message(fd, message, flags).await);
    recvmsg(fd: Fd, message: Ptr<messages::Message>, flags: Flags)
        => emulated(call.receive_message(fd, message, flags).await);
    sendmmsg(fd: Fd, messages: Array<messages::MessageOfMany>, flags: Flags)
        => emulated(call.send_messages(fd, messages, flags).await);
    recvmmsg(fd: Fd, messages: Array<messages::MessageOfMany>, flags: Flags, timeout: TimespecPtr)
        => emulated(call.receive_messages(fd, messages, flags, timeout).await);
}

"Names" {
    open(path: Path, flags: OpenFlags, mode: Mode)
        [announced Create(path) if flags has O_CREAT] [announced Resize(path) if flags has O_TRUNC]
        => emulated(call.open(path, flags, mode).await);
    openat(path: PathAt, flags: OpenFlags, mode: Mode)
        [announced Create(path) if flags has O_CREAT] [announced Resize(path) if flags has O_TRUNC]
        => emulated(call.open(path, flags, mode).await);
    creat(path: Path, mode: Mode) [announced Create(path)] [announced Resize(path)]
        => emulated(call.open(path, CREATE, mode).await);
    openat2(_path: PathAt) => refused(ENOSYS, OPTIONAL);
    mkdir(path: Path, mode: Mode) [announced Create(path)] => emulated(call.create(path, FileKind::Folder, mode));
    mkdirat(path: PathAt, mode: Mode) [announced Create(path)] => emulated(call.create(path, FileKind::Folder, mode));
    mknod(path: Path, mode: Mode) [announced Create(path)] => emulated(call.make_node(path, mode));
    mknodat(path: PathAt, mode: Mode) [announced Create(path)] => emulated(call.make_node(path, mode));
    symlink(target: Text, path: Path) [announced Create(path)] => emulated(call.make_link(target, path));
    symlinkat(target: Text, path: PathAt) [announced Create(path)] => emulated(call.make_link(target, path));
    readlink(path: Path, buffer: Buffer) => emulated(call.read_link(path, buffer));
    readlinkat(path: PathAt, buffer: Buffer) => emulated(call.read_link(path, buffer));
    link(from: Path, to: Path) [announced Create(to)] => emulated(call.link(from, to, Flags::NONE));
    linkat(from: PathAt, to: PathAt, flags: Flags) [announced Create(to)] => emulated(call.link(from, to, flags));
    unlink(path: Path) [announced Remove(path)] => emulated(call.remove(path, Flags::NONE));
    rmdir(path: Path) [announced Remove(path)] => emulated(call.remove(path, Flags(libc::AT_REMOVEDIR)));
    unlinkat(path: PathAt, flags: Flags) [announced Remove(path)] => emulated(call.remove(path, flags));
    rename(from: Path, to: Path) [announced Rename(to)] => emulated(call.rename(from, to, Flags::NONE));
    renameat(from: PathAt, to: PathAt) [announced Rename(to)] => emulated(call.rename(from, to, Flags::NONE));
    renameat2(from: PathAt, to: PathAt, flags: Flags) [announced Rename(to)] => emulated(call.rename(from, to, flags));
    getcwd(buffer: Buffer) => emulated(call.current_directory(buffer));
    chdir(path: Path) => emulated(call.change_directory(call.resolve(path, Flags::NONE)?));
    fchdir(fd: Fd) => emulated(call.change_directory(call.entry_of(fd)?));
    chroot(path: Path) => emulated(call.change_root(call.resolve(path, Flags::NONE)?));
    mount | umount2() => refused(EPERM, PRIVILEGED);
}

"Attributes" {
    stat(path: Path, result: Ptr<Stat>) => emulated(call.stat(path, result, Flags::NONE));
    lstat(path: Path, result: Ptr<Stat>) => emulated(call.stat(path, result, NO_FOLLOW));
    newfstatat(path: PathAt, result: Ptr<Stat>, flags: Flags) => emulated(call.stat(path, result, flags));
    fstat(fd: Fd, result: Ptr<Stat>) => emulated(call.put_required(result, call.status_of(call.any_description(fd)?.metadata())));
    statx(path: PathAt, flags: Flags, wanted: Flags, result: Ptr<status::ExtendedStat>)
        => emulated(call.statx(path, flags, wanted, result));
    statfs(path: Path, result: Ptr<status::StatFs>) => emulated(call.statfs(&call.resolve(path, Flags::NONE)?, result));
    fstatfs(fd: Fd, result: Ptr<status::StatFs>) => emulated(call.statfs(&call.entry_of(fd)?, result));
    access(path: Path, wanted: Mode) => emulated(call.access(path, wanted, Flags::NONE));
    faccessat(path: PathAt, wanted: Mode) => emulated(call.access(path, wanted, Flags::NONE));
    faccessat2(path: PathAt, wanted: Mode, flags: Flags) => emulated(call.access(path, wanted, flags));
    chmod(path: Path, mode: Mode) => emulated(call.set_mode(&call.resolve(path, Flags::NONE)?, mode));
    fchmod(fd: Fd, mode: Mode) => emulated(call.set_mode(&call.opened_entry(fd)?, mode));
    fchmodat(path: PathAt, mode: Mode) => emulated(call.set_mode(&call.resolve(path, Flags::NONE)?, mode));
    fchmodat2(_path: PathAt) => refused(ENOSYS, OPTIONAL);
    chown(path: Path, user: Id, group: Id) => emulated(call.set_owner(&call.resolve(path, Flags::NONE)?, user, group));
    lchown(path: Path, user: Id, group: Id) => emulated(call.set_owner(&call.resolve(path, NO_FOLLOW)?, user, group));
    fchown(fd: Fd, user: Id, group: Id) => emulated(call.set_owner(&call.opened_entry(fd)?, user, group));
    fchownat(path: PathAt, user: Id, group: Id, flags: Flags)
        => emulated(call.set_owner(&call.resolve_strictly(path, flags)?, user, group));
    utime(path: Path, times: Ptr<[u64; 2]>) => emulated(call.set_times(path, times, Flags::NONE));
    utimes(path: Path, times: Ptr<[Timeval; 2]>) => emulated(call.set_times(path, times, Flags::NONE));
    futimesat(path: PathAt, times: Ptr<[Timeval; 2]>) => emulated(call.set_times(path, times, Flags::NONE));
    utimensat(path: PathAt, times: Ptr<[Timespec; 2]>, flags: Flags) => emulated(call.set_times(path, times, flags));
    setxattr(path: Path, name: Text, value: Data, flags: Flags)
        => emulated(call.set_extended(&call.resolve(path, Flags::NONE)?, name, value, flags));
    lsetxattr(path: Path, name: Text, value: Data, flags: Flags)
        => emulated(call.set_extended(&call.resolve(path, NO_FOLLOW)?, name, value, flags));
    fsetxattr(fd: Fd, name: Text, value: Data, flags: Flags)
        => emulated(call.set_extended(&call.opened_entry(fd)?, name, value, flags));
    getxattr(path: Path, name: Text, value: Span)
        => emulated(call.get_extended(&*call.resolve(path, Flags::NONE)?, name, value));
    lgetxattr(path: Path, name: Text, value: Span)
        => emulated(call.get_extended(&*call.resolve(path, NO_FOLLOW)?, name, value));
    fgetxattr(fd: Fd, name: Text, value: Span) => emulated(call.get_extended(&*call.opened_entry(fd)?, name, value));
    listxattr(path: Path, names: Span) => emulated(call.list_extended(&*call.resolve(path, Flags::NONE)?, names));
    llistxattr(path: Path, names: Span) => emulated(call.list_extended(&*call.resolve(path, NO_FOLLOW)?, names));
    flistxattr(fd: Fd, names: Span) => emulated(call.list_extended(&*call.opened_entry(fd)?, names));
    removexattr(path: Path, name: Text) => emulated(call.remove_extended(&call.resolve(path, Flags::NONE)?, name));
    lremovexattr(path: Path, name: Text) => emulated(call.remove_extended(&call.resolve(path, NO_FOLLOW)?, name));
    fremovexattr(fd: Fd, name: Text) => emulated(call.remove_extended(&call.opened_entry(fd)?, name));
}

"Open files" {
    lseek(fd: Fd, offset: u64, whence: i32) => emulated(call.seek(fd, offset, whence));
    getdents(fd: Fd, entries: Span) [undigested] => emulated(call.read_directory(fd, entries, EntryFormat::Old));
    getdents64(fd: Fd, entries: Span) [undigested] => emulated(call.read_directory(fd, entries, EntryFormat::Current));
    fsync(fd: Fd) [announced Sync(fd)] => emulated(call.sync(fd, SyncScope::All).await);
    fdatasync(fd: Fd) [announced Sync(fd)] => emulated(call.sync(fd, SyncScope::Data).await);
    sync() [announced Sync(WholeDisk)] => emulated(call.sync_all().await.or(Ok(0)));
    syncfs(fd: Fd) [announced Sync(WholeDisk)] => emulated(call.sync_file_system(fd).await);
    truncate(path: Path, len: u64) [announced Resize(path)] => emulated(call.truncate(path, len).await);
    ftruncate(fd: Fd, len: u64) [announced Resize(fd)] => emulated(call.resize(fd, len).await);
    fallocate(fd: Fd, mode: Flags, offset: u64, len: u64) [announced Resize(fd)]
        => emulated(call.allocate(fd, mode, offset, len).await);
    flock(fd: Fd, operation: Flags) => emulated(call.flock(fd, operation).await);
    fadvise64 | sync_file_range(fd: Fd, _offset: u64, _len: u64, _flags: Flags) => accepted(HINT, call.check_hint(fd));
    readahead(fd: Fd, _offset: u64, _len: u64) => accepted(HINT, call.check_hint(fd));
}

"Memory" {
    brk(_end: Ptr<u8>) => native;
    mmap(range: Span, protection: Flags, flags: Flags, fd: Fd, offset: u64)
        [native if flags has MAP_ANONYMOUS and range is small] [undigested]
        => emulated(call.mmap(range, protection, flags, fd, offset).await);
    munmap(range: Span) => watched(call.munmap(range));
    mremap(range: Span, new_len: u64, flags: Flags, new_start: Ptr<u8>)
        => watched(call.mremap(range, new_len, flags, new_start));
    mprotect(range: Span, protection: Flags) => watched(call.mprotect(range, protection));
    madvise(_range: Span, _advice: i32) => native;
    msync(range: Span, flags: Flags) [announced Sync(Mapped(range)) if flags has MS_SYNC]
        => emulated(call.msync(range, flags).await);
    mlock | mlock2 | munlock(_range: Span) => accepted(NO_SWAP);
    mlockall | munlockall() => accepted(NO_SWAP);
    membarrier(_command: i32, _flags: Flags) => accepted(ONE_THREAD);
    pkey_alloc(_flags: Flags, _rights: u32) => refused(ENOSYS, OPTIONAL);
    get_mempolicy | set_mempolicy | mbind() => refused(ENOSYS, NO_NUMA);
}

"System V" {
    shmget(key: i32, len: u64, flags: Flags) => emulated(call.find_segment(key, len, flags));
    shmat(id: i32, start: Ptr<u8>, flags: Flags) [undigested] => emulated(call.attach_segment(id, start, flags));
    shmdt(start: Ptr<u8>) => emulated(call.detach_segment(start));
    shmctl(id: i32, command: i32, argument: Variadic) => emulated(call.control_segment(id, command, argument));
    semget(key: i32, count: u32, flags: Flags) => emulated(call.find_semaphores(key, count, flags));
    semop(id: i32, list: Array<ipc::SemaphoreOperation>) => emulated(call.operate_semaphores(id, list, None).await);
    semtimedop(id: i32, list: Array<ipc::SemaphoreOperation>, timeout: TimespecPtr)
        => emulated(call.operate_semaphores(id, list, call.after(timeout)?).await);
    semctl(id: i32, index: u32, command: i32, argument: Variadic)
        => emulated(call.control_semaphores(id, index, command, argument));
}

"Processes and threads" {
    clone(flags: Flags, stack: Ptr<u8>, parent_word: Ptr<i32>, child_word: Ptr<i32>, tls: Ptr<u8>)
        => emulated(call.clone_thread(flags, stack, parent_word, child_word, tls).await);
    clone3(_arguments: Span) => refused(ENOSYS, OPTIONAL);
    fork() => emulated(call.fork(Flags::NONE).await);
    vfork() => emulated(call.fork(Flags(libc::CLONE_VM | libc::CLONE_VFORK)).await);
    unshare | setns | ptrace() => refused(EPERM, PRIVILEGED);
    execve(path: Path, words: Ptr<u64>, environment: Ptr<u64>) => emulated(call.exec(path, words, environment, Flags::NONE));
    execveat(path: PathAt, words: Ptr<u64>, environment: Ptr<u64>, flags: Flags)
        => emulated(call.exec(path, words, environment, flags));
    exit(status: i32) => emulated(call.exit_thread(status).await);
    exit_group(status: i32) => emulated(call.exit_process(status));
    wait4(selector: Selector, status: Ptr<i32>, flags: Flags, usage: Ptr<machine::Usage>)
        => emulated(call.wait_for_child(selector, status, flags, usage).await);
    waitid(kind: u32, id: i32, record: Ptr<SignalRecord>, flags: Flags, usage: Ptr<machine::Usage>)
        => emulated(call.wait_for_record(kind, id, record, flags, usage).await);
    pidfd_open(process: Pid, flags: Flags) => emulated(call.open_process(process, flags));
    set_tid_address(word: Ptr<i32>) => emulated(call.set_tid_address(word));
    set_robust_list(head: Span) => emulated(call.set_robust_list(head));
    get_robust_list(thread: Pid, head: Ptr<u64>, len: Ptr<u64>) => emulated(call.robust_list(thread, head, len));
    arch_prctl(_option: i32, _argument: Variadic) => native;
    rseq(_area: Span) => refused(ENOSYS, OPTIONAL);
    gettid() => emulated(Ok(call.thread.id as u64));
    getpid() => emulated(Ok(call.thread.process.id as u64));
    getppid() => emulated(Ok(call.thread.process.parent.get() as u64));
    getpgrp() => emulated(Ok(call.thread.process.group() as u64));
    getpgid(process: Pid) => emulated(Ok(call.named_process(process)?.group() as u64));
    getsid(process: Pid) => emulated(Ok(call.named_process(process)?.state.borrow().session as u64));
    setpgid(process: Pid, group: Pid) => emulated(call.set_group(process, group));
    setsid() => emulated(call.start_session());
    prctl(option: i32, argument: Variadic) => emulated(call.prctl(option, argument));
    futex(word: Ptr<u32>, operation: FutexOperation, value: u32, limit: Variadic, other: Ptr<u32>, third: u32)
        [idle] => emulated(call.futex(word, operation, value, limit, other, third).await);
}

"Scheduling" {
    sched_yield() => emulated(call.yield_now().await);
    sched_getscheduler(thread: Pid) => emulated(call.policy(thread));
    sched_setscheduler(thread: Pid, policy: i32, priority: Ptr<i32>) => emulated(call.set_policy(thread, Some(policy), priority));
    sched_getparam(thread: Pid, priority: Ptr<i32>) => emulated(call.static_priority(thread, priority));
    sched_setparam(thread: Pid, priority: Ptr<i32>) => emulated(call.set_policy(thread, None, priority));
    sched_get_priority_min(policy: i32) => emulated(Ok(*scheduling::priorities_of(policy)?.start() as u64));
    sched_get_priority_max(policy: i32) => emulated(Ok(*scheduling::priorities_of(policy)?.end() as u64));
    sched_getaffinity(thread: Pid, len: u32, set: Ptr<u8>) => emulated(call.affinity(thread, len, set));
    sched_setaffinity(thread: Pid, len: u32, set: Ptr<u8>) => emulated(call.set_affinity(thread, len, set));
    getcpu(core: Ptr<u32>, node: Ptr<u32>) => emulated(call.current_core(core, node));
    getpriority(which: u32, id: Pid) => emulated(call.priority(which, id));
    setpriority(which: u32, id: Pid, nice: i32) => emulated(call.set_priority(which, id, nice));
    ioprio_get(which: u32, id: Pid) => emulated(call.io_priority(which, id));
    ioprio_set(which: u32, id: Pid, priority: u32) => emulated(call.set_io_priority(which, id, priority as u16));
    sched_getattr | sched_setattr() => refused(ENOSYS, OPTIONAL);
}

"Signals" {
    rt_sigaction(signal: SignalNumber, new: Ptr<SignalAction>, old: Ptr<SignalAction>)
        => emulated(call.set_action(signal, new, old));
    rt_sigprocmask(how: i32, new: Ptr<SignalSet>, old: Ptr<SignalSet>, len: u64)
        => emulated(call.set_mask(how, new, old, len));
    rt_sigpending(set: Ptr<SignalSet>) => emulated(call.pending_signals(set));
    rt_sigsuspend(mask: Ptr<SignalSet>) => emulated(call.masked(mask)?.pause().await);
    rt_sigreturn() => watched(call.return_from_handler());
    sigaltstack(_new: Ptr<libc::stack_t>, _old: Ptr<libc::stack_t>) => native;
    pause() => emulated(call.pause().await);
    rt_sigtimedwait(set: Ptr<SignalSet>, record: Ptr<SignalRecord>, timeout: TimespecPtr)
        => emulated(call.wait_for_signal(set, record, call.after(timeout)?).await);
    signalfd(fd: Fd, set: Ptr<SignalSet>) => emulated(call.signalfd(fd, set, Flags::NONE));
    signalfd4(fd: Fd, set: Ptr<SignalSet>, _len: u64, flags: Flags) => emulated(call.signalfd(fd, set, flags));
    kill(selector: Selector, signal: SignalNumber) => emulated(call.kill(selector, call.plain_signal(signal, libc::SI_USER)));
    tkill(thread: Pid, signal: SignalNumber) => emulated(call.kill_thread(None, thread, call.plain_signal(signal, libc::SI_TKILL)));
    tgkill(process: Pid, thread: Pid, signal: SignalNumber)
        => emulated(call.kill_thread(Some(process), thread, call.plain_signal(signal, libc::SI_TKILL)));
    rt_sigqueueinfo(process: Pid, signal: SignalNumber, record: Ptr<SignalRecord>)
        => emulated(call.kill(Selector(call.named_process(process)?.id), call.queued_signal(process, signal, record)?));
    rt_tgsigqueueinfo(process: Pid, thread: Pid, signal: SignalNumber, record: Ptr<SignalRecord>)
        => emulated(call.kill_thread(Some(process), thread, call.queued_signal(thread, signal, record)?));
    pidfd_send_signal(fd: Fd, signal: SignalNumber, record: Ptr<SignalRecord>)
        => emulated(call.kill_by_descriptor(fd, signal, record));
}

"Time" {
    clock_gettime(clock: Clock, time: TimespecPtr) [reads clock] => emulated(call.read_clock(clock, time));
    gettimeofday(time: TimevalPtr, zone: Ptr<time::Timezone>) [reads clock] => emulated(call.time_of_day(time, zone));
    time(seconds: Ptr<u64>) [reads clock] => emulated(call.seconds(seconds));
    clock_getres(clock: Clock, resolution: TimespecPtr) => emulated(call.clock(clock).map(|_| call.put_time(resolution, 1))?);
    clock_settime | settimeofday() => refused(EPERM, PRIVILEGED);
    nanosleep(time: TimespecPtr, left: Ptr<Timespec>) [idle]
        => emulated(call.sleep(Clock::MONOTONIC, Flags::NONE, time, left).await);
    clock_nanosleep(clock: Clock, flags: Flags, time: TimespecPtr, left: Ptr<Timespec>) [idle]
        => emulated(call.sleep(clock, flags, time, left).await);
}

"Timers" {
    alarm(seconds: u32) => emulated(call.alarm(seconds));
    getitimer(which: i32, old: Ptr<TimerSetting<Timeval>>) => emulated(call.read_timer(&*call.interval_timer(which)?, old));
    setitimer(which: i32, new: Ptr<TimerSetting<Timeval>>, old: Ptr<TimerSetting<Timeval>>)
        => emulated(call.set_interval_timer(which, new, old));
    timer_create(clock: Clock, event: Ptr<SignalEvent>, id: Ptr<i32>) => emulated(call.create_timer(clock, event, id));
    timer_gettime(id: i32, old: Ptr<TimerSetting<Timespec>>) => emulated(call.read_timer(&call.posix_timer(id)?.timer, old));
    timer_settime(id: i32, flags: Flags, new: Ptr<TimerSetting<Timespec>>, old: Ptr<TimerSetting<Timespec>>)
        => emulated(call.set_timer(&call.posix_timer(id)?.timer, flags, new, old));
    timer_getoverrun(id: i32) => emulated(Ok(call.posix_timer(id)?.overruns.get().into()));
    timer_delete(id: i32) => emulated(call.delete_timer(id));
    timerfd_create(clock: Clock, flags: Flags) => emulated(call.create_timer_file(clock, flags));
    timerfd_gettime(fd: Fd, old: Ptr<TimerSetting<Timespec>>) => emulated(call.read_timer_file(fd, old));
    timerfd_settime(fd: Fd, flags: Flags, new: Ptr<TimerSetting<Timespec>>, old: Ptr<TimerSetting<Timespec>>)
        => emulated(call.set_timer_file(fd, flags, new, old));
}

"Users and groups" {
    getuid() => emulated(Ok(call.ids(User).real.into()));
    getgid() => emulated(Ok(call.ids(Group).real.into()));
    // The other two return the id that the file system has used, and report no error.
    geteuid | setfsuid() => emulated(Ok(call.ids(User).effective.into()));
    getegid | setfsgid() => emulated(Ok(call.ids(Group).effective.into()));
    getresuid(real: Ptr<u32>, effective: Ptr<u32>, saved: Ptr<u32>) => emulated(call.put_ids(User, [real, effective, saved]));
    getresgid(real: Ptr<u32>, effective: Ptr<u32>, saved: Ptr<u32>) => emulated(call.put_ids(Group, [real, effective, saved]));
    setuid(id: Id) => emulated(call.set_id(User, id));
    setgid(id: Id) => emulated(call.set_id(Group, id));
    setreuid(real: Id, effective: Id) => emulated(call.set_two_ids(User, real, effective));
    setregid(real: Id, effective: Id) => emulated(call.set_two_ids(Group, real, effective));
    setresuid(real: Id, effective: Id, saved: Id) => emulated(call.set_ids(User, [real, effective, saved]));
    setresgid(real: Id, effective: Id, saved: Id) => emulated(call.set_ids(Group, [real, effective, saved]));
    getgroups(room: i32, list: Ptr<u32>) => emulated(call.groups(room, list));
    setgroups(count: i32, list: Ptr<u32>) => emulated(call.set_groups(count, list));
    capget(header: Ptr<u32>, sets: Ptr<CapabilityWords>) => emulated(call.capabilities(header, sets));
    capset(header: Ptr<u32>, sets: Ptr<CapabilityWords>) => emulated(call.set_capabilities(header, sets));
    umask(mask: Mode) => emulated(call.umask(mask));
}

"The machine" {
    uname(names: Ptr<machine::SystemNames>) => emulated(call.uname(names));
    sethostname() => refused(EPERM, PRIVILEGED);
    sysinfo(facts: Ptr<machine::SysInfo>) => emulated(call.sysinfo(facts));
    getrusage(who: i32, usage: Ptr<machine::Usage>) [reads clock] => emulated(call.usage(who, usage));
    times(usage: Ptr<machine::Times>) [reads clock] => emulated(call.times(usage));
    getrandom(buffer: Buffer, flags: Flags) => emulated(call.random(buffer, flags));
    getrlimit(resource: u32, old: Ptr<Limit>) => emulated(call.limit(Pid::CALLER, resource, Ptr::NULL, old));
    setrlimit(resource: u32, new: Ptr<Limit>) => emulated(call.limit(Pid::CALLER, resource, new, Ptr::NULL));
    prlimit64(process: Pid, resource: u32, new: Ptr<Limit>, old: Ptr<Limit>) => emulated(call.limit(process, resource, new, old));
}
}
