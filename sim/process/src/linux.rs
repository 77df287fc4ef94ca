//! The interface of this crate: boot a machine's kernel, and start commands on it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::IpAddr;
use std::num::{NonZeroU16, NonZeroU64};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};

use contract::{Address, Seed};
use nix::errno::Errno;
use nix::libc;
use program::Node;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use sim::FileKind;
use sim::code::{BusyLoop, FunctionCoverage, StallRule, StallTape};

use crate::calls::FILTER;
use crate::child::{Child, Input, Output};
use crate::code::{HOOK, HOOK_PATH};
use crate::command::{Command, StartError, StopSignal};
use crate::container::Container;
use crate::descriptor::{Description, DescriptorTable, Object};
use crate::files::{Caller, Entry, FolderOrders, MappedFiles, Project, WritePosition};
use crate::kernel::Kernel;
use crate::launch::Launch;
use crate::limits::{Excess, MEMORY_BYTES};
use crate::observer::Observer;
use crate::pipe::Pipe;
use crate::process::{Exit, INIT, Inheritance, OUTSIDE, Process};
use crate::signal::Signal;
use crate::socket::SharedInterfaces;
use crate::thread::Thread;
use crate::trace::{Tracee, core_file};

/// The version of the Linux that commands see. It grows with each change that alters their runs.
pub const LINUX_VERSION: u32 = 4;

/// These ask a program with a terminal for plain text.
const PLAIN_TERMINAL: [(&str, &str); 2] = [("TERM", "dumb"), ("NO_COLOR", "1")];

/// The Linux of one simulated machine. Dropping it kills all its processes.
pub struct Linux(pub(crate) Rc<Kernel>);

impl Linux {
    /// Boots on the caller's machine. Its world must [behave as Linux](sim::config::WorldSettings::linux).
    ///
    /// # Errors
    /// If the host has no memory or descriptors left.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub fn boot(observer: Observer, mapped: MappedFiles) -> Result<Self, StartError> {
        Ok(Self(Kernel::boot(Node::current(), observer, mapped, None)?))
    }

    /// Like [`boot`](Self::boot), with the files of an image.
    ///
    /// # Errors
    /// If the host has no memory or descriptors left.
    pub fn boot_container(
        observer: Observer,
        mapped: MappedFiles,
        container: Container,
    ) -> Result<Self, StartError> {
        Ok(Self(Kernel::boot(Node::current(), observer, mapped, Some(container))?))
    }

    fn caller(&self) -> Caller<'_> {
        Caller { kernel: &self.0, thread: None }
    }

    /// Sets the cores and the bytes of memory that guests see. The defaults are one core and 4 GiB.
    pub fn set_size(&self, cores: Option<NonZeroU16>, memory: Option<NonZeroU64>) {
        self.0.cores.set(cores.map_or(1, |cores| cores.get().into()));
        self.0.memory_bytes.set(memory.map_or(MEMORY_BYTES, NonZeroU64::get));
    }

    /// See [`WorldSettings::poll_slack`](sim::config::WorldSettings::poll_slack).
    pub fn set_poll_slack(&self, slack: Duration) {
        self.0.scheduler.set_poll_slack(slack);
    }

    /// See [`WorldSettings::file_call_time`](sim::config::WorldSettings::file_call_time).
    pub fn set_file_call_time(&self, time: Duration) {
        self.0.file_call_nanos.set(time.as_nanos() as u64);
    }

    /// See [`WorldSettings::splits_loopback`](sim::config::WorldSettings::splits_loopback). The seed decides which writes.
    pub fn split_loopback(&self, seed: Seed) {
        self.0.network.splits.replace(Some(ChaCha8Rng::seed_from_u64(seed.0)));
    }

    /// Lets commands start in this folder of the host. Their changes of it go to the node's disk.
    pub fn work_in(&self, folder: &Path) {
        self.reveal(folder);
        self.0.working_folder.replace(folder.to_owned());
    }

    /// Draws the further random bytes and delays of all threads from the machine's present seed.
    pub fn redraw(&self) {
        let source = &mut self.0.node.rng();
        self.0.random.redraw(source);
        for thread in self.0.threads.borrow().values() {
            thread.random.redraw(source);
        }
    }

    /// See [`WorldSettings::hashed_folders`](sim::config::WorldSettings::hashed_folders). Only the first call counts.
    pub fn order_folders(&self, orders: FolderOrders) {
        self.0.files.orders.get_or_init(|| orders);
    }

    /// Lets threads stall by a rule, until [`end_stalls`](Self::end_stalls) gets its `id`. `key` decides its draws.
    pub fn begin_stalls(&self, id: u32, rule: StallRule, key: u64) {
        self.0.scheduler.begin_stalls(id, rule, key);
        self.0.code.borrow().changes.announce();
    }

    /// Ends a rule and its stalls.
    pub fn end_stalls(&self, id: u32) {
        self.0.scheduler.end_stalls(&self.0, id);
        self.0.code.borrow().changes.announce();
    }

    /// Lets the threads of Java and Python stall in their bytecode, if their programs start from now on.
    pub async fn allow_bytecode_stalls(&self) {
        // A scenario may mount a read-only folder there. Python then runs without the hook, which is reported.
        let _ = self.write_file(HOOK_PATH, HOOK.as_bytes()).await;
        self.0.code.borrow_mut().has_bytecode_stalls = true;
    }

    /// Records its stalls there, or repeats those of the tape.
    #[doc(hidden)]
    pub fn use_tape(&self, tape: StallTape) {
        self.0.scheduler.tape.insert(tape);
    }

    /// Lets other threads run while one turns in this loop.
    pub fn yield_in(&self, busy: BusyLoop) {
        self.0.scheduler.add_loop(busy);
    }

    /// Notes there which functions run. That does not affect the run.
    pub fn watch_functions(&self, coverage: FunctionCoverage) {
        self.0.code.borrow_mut().watch_functions(coverage);
    }

    /// Gives machines further names. The first of each is its host name, and several machines may share a name.
    pub fn name_machines(&self, names: BTreeMap<Address, Vec<String>>) {
        self.0.hosts.names.replace(names);
    }

    /// Lets guests see machines at other IPv4 addresses. No two machines may have the same.
    pub fn address_machines(&self, addresses: BTreeMap<Address, IpAddr>) {
        self.0.hosts.addresses.replace(addresses);
    }

    /// Makes an address unreachable, which a machine has had earlier.
    pub fn retire_address(&self, ip: IpAddr) {
        self.0.hosts.former_addresses.borrow_mut().insert(ip);
    }

    /// Tells it which machines share their network interfaces.
    pub fn share_interfaces(&self, interfaces: &SharedInterfaces) {
        self.0.network.share(interfaces);
    }

    /// Leaves the other machines out of `/etc/hosts`. The caller answers for them at [`NAME_SERVER`](crate::NAME_SERVER).
    pub fn rely_on_name_server(&self) {
        self.0.hosts.has_name_server.set(true);
    }

    /// Adds a line to `/etc/hosts`.
    pub fn add_host(&self, name: &str, ip: IpAddr) {
        self.0.hosts.extra_hosts.borrow_mut().push((name.to_owned(), ip));
    }

    /// Names the user of commands outside a container, and shows the accounts of the host's packages.
    ///
    /// `root` has all capabilities. Any other name is one of the usual user. Only the first call counts.
    pub fn run_as(&self, user: &str) {
        self.0.files.base.user.get_or_init(|| user.to_owned());
    }

    /// Leads TCP connections to these ports of the loopback to other machines, unless a guest listens there.
    pub fn forward_ports(&self, ports: BTreeMap<u16, Address>) {
        self.0.hosts.forwarded_ports.replace(ports);
    }

    /// Decides whether the next bytes on a connection from another machine are lost. That resets the connection.
    pub fn lose_next_reply(&self, is_lost: bool) {
        self.0.loses_next_reply.set(is_lost);
    }

    /// Whether a restart empties the folder of an absolute path.
    pub fn is_in_memory(&self, path: &Path) -> bool {
        self.0.files.is_in_memory(path)
    }

    /// The names in a folder, in order. A missing folder has none.
    pub fn names_in(&self, folder: &Path) -> Vec<String> {
        let entries = self.find(folder).and_then(|folder| self.caller().list(&folder)).unwrap_or_default();
        entries.into_keys().filter_map(|name| name.into_string().ok()).collect()
    }

    /// Whether a regular file is executable. `None` if the path leads to none.
    pub fn is_executable(&self, path: &Path) -> Option<bool> {
        let file = self.find(path).ok().filter(|entry| entry.inode.format == libc::S_IFREG)?;
        Some(file.inode.is_program())
    }

    fn find(&self, path: &Path) -> nix::Result<Rc<Entry>> {
        self.caller().resolve(&self.caller().working_folder(), path.as_os_str(), true)
    }

    /// Lets guests read a file or folder of the host that their own `/tmp` or `/data` would hide.
    pub fn reveal(&self, path: &Path) {
        self.0.files.base.reveal(path);
    }

    /// Shows a project to the commands that start from now on, as [`HERE`](crate::HERE).
    ///
    /// # Panics
    /// If the machine has a project already.
    pub fn mount(&self, project: Project) {
        self.reveal(project.folder());
        self.0.files.base.project.set(project).expect("a machine has at most one project");
    }

    /// Makes the stores through shared mappings known to the disk. Call it just before the node goes down. Otherwise a
    /// power loss keeps none of the last second's stores, although Linux may have written them.
    pub fn collect_stores(&self) {
        self.0.mappings.collect_stores();
    }

    /// Creates a file and its folders. A relative path lies in the working folder. A file that
    /// begins with `#!` is executable.
    ///
    /// # Errors
    /// If guests could not write there, or the disk fails.
    pub async fn write_file(&self, path: &str, content: &[u8]) -> io::Result<()> {
        let caller = self.caller();
        let start = caller.working_folder();
        for (end, _) in path.match_indices('/') {
            let at = caller.locate(&start, path[..end].as_ref());
            // An existing folder is fine, and any other failure shows when the file is opened.
            let _ = at.and_then(|at| caller.create(&at, FileKind::Folder, 0o777));
        }
        // Some programs refuse a key that others may read. But in a container, root writes for any user.
        let mode = if content.starts_with(b"#!") { 0o755 } else { 0o644 };
        let mode = if self.0.container.is_some() { mode } else { mode & 0o700 };
        let flags = libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC;
        let file = caller.open(caller.entry_to_open(&start, path.as_ref(), flags, mode)?, flags).await?;
        if !file.is_regular() {
            return Err(Errno::EINVAL.into());
        }
        while file.size() < content.len() as u64 {
            let rest = content[file.size() as usize..].to_vec();
            file.write(&self.0, WritePosition::Current, false, rest, u64::MAX).await?;
        }
        Ok(())
    }

    /// Whether the node's disk has no entry.
    pub async fn is_disk_empty(&self) -> bool {
        self.0.files.disk.is_empty()
    }

    /// Empties the node's disk. No command may be running.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn erase_disk(&self) -> io::Result<()> {
        Ok(self.0.files.erase_disk().await?)
    }

    /// Empties the folders in memory, as the restart of a container does. No command may be running.
    pub async fn erase_memory(&self) {
        self.0.files.erase_memory().await;
    }

    /// Makes all of the node's disk durable.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn sync_disk(&self) -> io::Result<()> {
        Ok(self.0.files.disk.sync_all().await?)
    }

    /// Starts a command in the working folder, by default `/data`. Its program may also be one that a guest has written.
    ///
    /// # Errors
    /// If the program is missing, or the host does not let us trace it.
    pub fn spawn(&self, command: &Command) -> Result<Child, StartError> {
        let kernel = &self.0;
        let Launch { mut executable, environment } = self.caller().launch(command)?;
        let arguments = || command.arguments.iter().map(OsString::from).collect();
        self.caller()
            .equip(&mut executable, arguments, |name| command.environment.get(name).map(OsString::from));
        let equip = |real: &mut std::process::Command| {
            real.args(&command.arguments).envs(environment);
            if command.has_terminal {
                real.envs(PLAIN_TERMINAL);
            }
            real.envs(&command.environment);
        };
        let random = kernel.random.fork();
        let tracee =
            Tracee::spawn(&executable.image(random.bytes()), equip, &FILTER, Rc::clone(&kernel.page))?;
        kernel.replace_queries(&tracee, 0..u64::MAX);
        let pipes = [(); 3].map(|()| Pipe::new(kernel.next_inode(), &kernel.changes));
        pipes[1].is_terminal.set(command.has_terminal);
        let mut descriptors = DescriptorTable::default();
        for (number, pipe) in (0..).zip(&pipes) {
            let access = if number == libc::STDIN_FILENO { libc::O_RDONLY } else { libc::O_WRONLY };
            let object = Object::Pipe { end: pipe.open(access), entry: None };
            descriptors.set(number, Description::new(kernel, object, access), false);
        }
        let has_init = kernel.container.as_ref().is_some_and(|container| container.has_init);
        let id = if command.is_first && !has_init { kernel.first_id() } else { kernel.next_id() };
        let state = Inheritance::new(id, descriptors, self.caller().working_folder(), &executable);
        let process = Rc::new(Process::new(id, kernel.now(), state));
        if command.is_first && has_init {
            kernel.child_of_init.set(Some(id));
        } else if kernel.container.is_some() {
            process.parent.set(OUTSIDE);
        }
        process.space().borrow_mut().runtime = executable.runtime;
        Thread::start(kernel, id, Rc::clone(&process), Rc::new(tracee), random).set_name(executable.name());
        Ok(Child {
            stdin: Input(pipes[0].open(libc::O_WRONLY)),
            stdout: Output(pipes[1].open(libc::O_RDONLY)),
            stderr: Output(pipes[2].open(libc::O_RDONLY)),
            process,
            changes: kernel.changes.clone(),
        })
    }

    /// A command's first process, and the others of its group.
    fn group_of(&self, child: &Child) -> Vec<Rc<Process>> {
        let id = child.process.id;
        let is_member = |process: &&Rc<Process>| process.id == id || process.group() == id;
        self.0.processes.borrow().values().filter(is_member).cloned().collect()
    }

    /// The empty files that a command's processes hold open for writing. A kill loses their buffers.
    pub fn unwritten_files(&self, child: &Child) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for process in self.group_of(child) {
            for descriptor in process.state.borrow().descriptors.0.values() {
                let is_output = descriptor.description.flags.get() & libc::O_ACCMODE == libc::O_WRONLY;
                if let Object::File(file) = &descriptor.description.object
                    && is_output
                    && file.is_regular()
                    && file.size() == 0
                {
                    paths.push(file.entry.path());
                }
            }
        }
        paths
    }

    /// Kills a command's first process, and the others of its group.
    pub fn kill(&self, child: &Child) {
        for process in self.group_of(child) {
            self.0.end_process(&process, Exit::Signal(libc::SIGKILL));
        }
    }

    /// Kills all processes, as the end of a container's first process does (pid_namespaces(7)).
    pub fn kill_all(&self) {
        for process in self.0.all_processes() {
            self.0.end_process(&process, Exit::Signal(libc::SIGKILL));
        }
        // The next first process must not inherit the zombies of the last.
        self.0.processes.borrow_mut().clear();
    }

    /// Sends a signal to a command's first process, and to the others of its group.
    pub fn signal(&self, child: &Child, signal: StopSignal) {
        for process in self.group_of(child) {
            self.0.signal(&process, Signal::new(signal.number(), libc::SI_USER, INIT));
        }
    }

    /// Sends a signal to a command's first process alone, as `docker stop` does.
    pub fn signal_first(&self, child: &Child, signal: StopSignal) {
        self.0.signal(&child.process, Signal::new(signal.number(), libc::SI_USER, OUTSIDE));
    }

    /// Waits until all processes of a command's group have ended.
    pub async fn wait_for_group(&self, child: &Child) {
        let has_ended = || self.group_of(child).iter().all(|process| process.exit.get().is_some());
        self.0.changes.until(|| has_ended().then_some(())).await;
    }

    /// Writes a core file of each live process. `path` gets the name of its program, and its id.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write_cores(&self, path: impl Fn(&str, i32) -> PathBuf) -> io::Result<()> {
        for process in self.0.processes.borrow().values() {
            let threads = self.0.threads_of(process);
            if threads.is_empty() {
                continue;
            }
            // A debugger must not find our breakpoints in the code.
            process.space().borrow_mut().release(&threads[0].tracee, 0..u64::MAX);
            let path = path(&process.state.borrow().program.name().to_string_lossy(), process.id);
            let threads = Vec::from_iter(threads.iter().map(|thread| (thread.id, &*thread.tracee)));
            core_file::write(&fs::File::create(path)?, &threads)?;
        }
        Ok(())
    }

    /// Waits until the machine passes a limit. No command ends after that.
    pub async fn halted(&self) -> Excess {
        self.0.changes.until(|| self.0.halted_by.get()).await
    }
}

impl Drop for Linux {
    fn drop(&mut self) {
        self.0.kill_all();
    }
}
