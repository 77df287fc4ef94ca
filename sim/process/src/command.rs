//! The interface of this crate: boot a machine's kernel, and start commands on it.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{env, fs, io};

use contract::Address;
use nix::libc;
use nix::unistd::{AccessFlags, access};
use program::Node;

use crate::calls::FILTER;
use crate::changes::Changes;
use crate::descriptor::{Description, DescriptorTable, Object};
use crate::files::{Content, DATA, MappedFiles, Project, normalize};
use crate::kernel::Kernel;
use crate::limits::Excess;
use crate::observer::{Observation, Observer};
use crate::pipe::{CAPACITY, Reader, Writer, pipe, unless_blocked};
use crate::process::{Exit, INIT, Inheritance, Process};
use crate::signal::Signal;
use crate::thread::Thread;
use crate::trace::{Tracee, core_file};

/// The environment of every command, beside `PATH`. The user's own would make a run depend on their shell.
const ENVIRONMENT: [(&str, &str); 3] = [("HOME", DATA), ("TZ", "UTC"), ("LANG", "C.UTF-8")];
/// These ask a program with a terminal for plain text.
const PLAIN_TERMINAL: [(&str, &str); 2] = [("TERM", "dumb"), ("NO_COLOR", "1")];
/// The `PATH` of a command, after the folder of its own program.
const PATH: &str = "/usr/local/bin:/usr/bin:/bin:/usr/sbin";

/// A program of the host, with its arguments. No shell reads them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Command {
    /// A path, or a name on the `PATH` of the supervisor or in `/usr/sbin`.
    pub program: String,
    /// The arguments after the program's name.
    pub arguments: Vec<String>,
    /// Variables beside `PATH`, `HOME`, `TZ` and `LANG`, or in their place.
    pub environment: BTreeMap<String, String>,
    /// Whether its standard output poses as a terminal. Most runtimes then write each line at once (setbuf(3)).
    pub has_terminal: bool,
    /// Folders of the host that come before the system's on its `PATH`.
    pub path_folders: Vec<PathBuf>,
}

/// A signal that asks a program to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopSignal {
    /// `SIGTERM`.
    Terminate,
    /// `SIGINT`.
    Interrupt,
    /// `SIGQUIT`.
    Quit,
}

impl Command {
    /// A command without further variables.
    pub fn new<T: Into<String>>(program: impl Into<String>, arguments: impl IntoIterator<Item = T>) -> Self {
        Self {
            program: program.into(),
            arguments: arguments.into_iter().map(T::into).collect(),
            ..Self::default()
        }
    }

    /// Whether a folder is on the `PATH` of every command.
    pub fn is_system_folder(folder: &Path) -> bool {
        env::split_paths(PATH).any(|known| known == folder)
    }

    /// The absolute path of the program.
    ///
    /// # Errors
    /// If there is no such executable file.
    pub fn locate(&self) -> Result<PathBuf, StartError> {
        let folders = match self.program.contains('/') {
            true => vec![PathBuf::new()],
            false => env::split_paths(&env::var_os("PATH").unwrap_or_default())
                .chain(env::split_paths(PATH))
                .collect(),
        };
        let mut paths =
            folders.into_iter().filter_map(|folder| std::path::absolute(folder.join(&self.program)).ok());
        paths
            .find(|path| {
                fs::metadata(path).is_ok_and(|it| it.is_file()) && access(path, AccessFlags::X_OK).is_ok()
            })
            .ok_or_else(|| StartError::NoProgram(self.program.clone()))
    }
}

/// Why a command did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// No executable file has this name.
    #[error("there is no program `{0}`")]
    NoProgram(String),
    /// The host refused. A container may forbid `ptrace` or fixed addresses.
    #[error("{0}")]
    Host(#[from] io::Error),
}

/// The Linux of one simulated machine. Dropping it kills all its processes.
pub struct Linux(Rc<Kernel>);

impl Linux {
    /// Boots on the caller's machine. Its world must [behave as Linux](sim::config::WorldSettings::linux).
    ///
    /// # Errors
    /// If the host has no memory or descriptors left.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub fn boot(observer: Observer, mapped: MappedFiles) -> Result<Self, StartError> {
        Ok(Self(Rc::new(Kernel::new(Node::current(), observer, mapped)?)))
    }

    /// See [`WorldSettings::poll_slack`](sim::config::WorldSettings::poll_slack).
    pub fn set_poll_slack(&self, slack: Duration) {
        self.0.brake.slack.set(slack.as_nanos() as u64);
    }

    /// Gives machines further names. The first of each is its host name, and several machines may share a name.
    pub fn name_machines(&self, names: BTreeMap<Address, Vec<String>>) {
        self.0.files.host_names.set(names);
    }

    /// Lets guests read a file or folder of the host that their own `/tmp` or `/data` would hide.
    pub fn reveal(&self, path: &Path) {
        self.0.files.reveal(path);
    }

    /// Shows a project to the commands that start from now on, as [`HERE`](crate::HERE).
    ///
    /// # Panics
    /// If the machine has a project already.
    pub fn mount(&self, project: Project) {
        self.reveal(project.folder());
        self.0.files.project.set(project).expect("a machine has at most one project");
    }

    /// Makes the stores through shared mappings known to the disk. Call it just before the node goes down. Otherwise a
    /// power loss keeps none of the last second's stores, although Linux may have written them.
    pub fn collect_stores(&self) {
        self.0.mappings.collect_stores();
    }

    /// Creates a file and its folders. A relative path lies in `/data`.
    ///
    /// # Errors
    /// If guests could not write there, or the disk fails.
    pub async fn write_file(&self, path: &str, content: &[u8]) -> io::Result<()> {
        let path = normalize(&Path::new(DATA).join(path).to_string_lossy());
        let (volume, within) = self.0.files.writable(&path)?;
        for (end, _) in within.match_indices('/') {
            // An existing folder is fine, and any other failure shows when the file is opened.
            let _ = volume.make_directory(&within[..end]).await;
        }
        let Content::Volume(file) = volume.open(&within, libc::O_CREAT | libc::O_TRUNC).await? else {
            return Err(io::ErrorKind::IsADirectory.into());
        };
        while file.size() < content.len() as u64 {
            file.write(|size| size, content[file.size() as usize..].to_vec(), self.0.wall()).await?;
        }
        Ok(())
    }

    /// Whether `/data` has no entry.
    pub async fn is_disk_empty(&self) -> bool {
        self.0.files.disk().list("").await.is_ok_and(|entries| entries.is_empty())
    }

    /// Empties `/data`.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn erase_disk(&self) -> io::Result<()> {
        Ok(self.0.files.disk().erase().await?)
    }

    /// Makes all of `/data` durable.
    ///
    /// # Errors
    /// If the disk fails.
    pub async fn sync_disk(&self) -> io::Result<()> {
        Ok(self.0.files.disk().sync_all().await?)
    }

    /// Starts a command in `/data`.
    ///
    /// # Errors
    /// If the program is missing, or the host does not let us trace it.
    pub fn spawn(&self, command: &Command) -> Result<Child, StartError> {
        let kernel = &self.0;
        let tracee = self.start_process(command)?;
        let changes = &kernel.changes;
        let [(input, stdin), (stdout, output), (stderr, errors)] = [(); 3].map(|()| pipe(changes));
        if command.has_terminal {
            output.pose_as_terminal();
        }
        let mut descriptors = DescriptorTable::default();
        descriptors.set(0, Description::new(Object::Reader(input), libc::O_RDONLY), false);
        descriptors.set(1, Description::new(Object::Writer(output), libc::O_WRONLY), false);
        descriptors.set(2, Description::new(Object::Writer(errors), libc::O_WRONLY), false);
        let id = kernel.next_id();
        let process = Rc::new(Process::new(id, INIT, Inheritance::new(descriptors, id)));
        Thread::start(kernel, id, Rc::clone(&process), tracee);
        let (stdout, stderr) = (Output(stdout), Output(stderr));
        Ok(Child { stdin: Input(stdin), stdout, stderr, process, changes: changes.clone() })
    }

    /// The path of a command's program, as guests see it.
    fn locate(&self, command: &Command) -> Result<String, StartError> {
        let files = &self.0.files;
        let on_host = Command::new(files.host_path(&command.program).to_string_lossy(), [""; 0]);
        let found = on_host.locate()?;
        self.reveal(&found);
        (self.0.observer)(Observation::HostPath(&found));
        let is_disguised = on_host.program != command.program;
        Ok(if is_disguised { command.program.clone() } else { files.disguise(&found).display().to_string() })
    }

    fn start_process(&self, command: &Command) -> Result<Tracee, StartError> {
        let kernel = &self.0;
        let path = self.locate(command)?;
        let (folder, _) = path.rsplit_once('/').expect("a located program has an absolute path");
        let real_path = kernel.files.prepare_exec(&path);
        let project = kernel.files.project.get().map(Project::folder).filter(|folder| folder.is_dir());
        let mut real = std::process::Command::new(&real_path);
        real.arg0(&path).args(&command.arguments).current_dir(project.unwrap_or(Path::new("/")));
        real.env_clear().env("PATH", self.search_path(command, folder)).envs(ENVIRONMENT);
        if command.has_terminal {
            real.envs(PLAIN_TERMINAL);
        }
        real.envs(&command.environment);
        let tracee = Tracee::spawn(real, &FILTER, Rc::clone(&kernel.page), kernel.random_bytes())?;
        // This fails only if the process has died, which its first resumption reports.
        let _ = tracee.rename_program(&real_path, &path);
        kernel.observe_image(&tracee);
        Ok(tracee)
    }

    /// The `PATH` of a command whose program lies in `own`.
    fn search_path(&self, command: &Command, own: &str) -> String {
        let mut folders = Vec::new();
        for folder in &command.path_folders {
            self.reveal(folder);
            folders.push(self.0.files.disguise(folder).display().to_string());
        }
        // A shell lies beside the system's Python, which must not hide that of a virtual environment.
        let place = if Command::is_system_folder(own.as_ref()) { folders.len() } else { 0 };
        folders.insert(place, own.to_owned());
        format!("{}:{PATH}", folders.join(":"))
    }

    /// A command's first process, and the others of its group.
    fn group_of(&self, child: &Child) -> Vec<Rc<Process>> {
        let id = child.process.id;
        let is_member = |process: &&Rc<Process>| process.id == id || process.state.borrow().group == id;
        self.0.processes.borrow().values().filter(is_member).cloned().collect()
    }

    /// Kills a command's first process, and the others of its group.
    pub fn kill(&self, child: &Child) {
        for process in self.group_of(child) {
            self.0.end_process(&process, Exit::Signal(libc::SIGKILL));
        }
    }

    /// Sends a signal to a command's first process, and to the others of its group.
    pub fn signal(&self, child: &Child, signal: StopSignal) {
        let number = match signal {
            StopSignal::Terminate => libc::SIGTERM,
            StopSignal::Interrupt => libc::SIGINT,
            StopSignal::Quit => libc::SIGQUIT,
        };
        for process in self.group_of(child) {
            self.0.signal(&process, Signal::new(number, libc::SI_USER, INIT));
        }
    }

    /// Waits until those processes have ended.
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
            let Some(first) = threads.first() else { continue };
            let program = fs::read_link(first.tracee.proc_entry("exe"))?;
            let path = path(&program.file_name().unwrap_or_default().to_string_lossy(), process.id);
            let threads = Vec::from_iter(threads.iter().map(|thread| (thread.id, &thread.tracee)));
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

/// A command that has started. It blocks once 64 KiB of one of its outputs are unread.
#[non_exhaustive]
pub struct Child {
    /// Its standard input.
    pub stdin: Input,
    /// Its standard output.
    pub stdout: Output,
    /// Its standard error.
    pub stderr: Output,
    process: Rc<Process>,
    changes: Changes,
}

impl Child {
    /// Waits until the command's first process has ended.
    pub async fn wait(&self) -> Exit {
        self.changes.until(|| self.process.exit.get()).await
    }
}

/// The input of a command.
pub struct Input(Writer);

impl Input {
    /// Writes all bytes.
    ///
    /// # Errors
    /// If the command has closed its input.
    pub async fn write(&self, bytes: &[u8]) -> io::Result<()> {
        Ok(self.0.write_all(bytes).await?)
    }

    /// Ends the input.
    pub fn close(&self) {
        self.0.close();
    }
}

/// An output of a command.
pub struct Output(Reader);

impl Output {
    /// The next bytes, or none at the end.
    pub async fn read(&self) -> Vec<u8> {
        self.0.until(|| unless_blocked(self.0.read(CAPACITY, false))?.ok()).await
    }

    /// The next line without its newline, or `None` at the end. A line of over `bytes_max` comes in parts.
    pub async fn line(&self, bytes_max: usize) -> Option<String> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") && line.len() < bytes_max {
            match self.part_of_line().await {
                part if part.is_empty() => break,
                part => line.extend(part),
            }
        }
        (!line.is_empty())
            .then(|| String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(&line)).into_owned())
    }

    /// Empty at the end.
    async fn part_of_line(&self) -> Vec<u8> {
        const PART_BYTES_MAX: usize = CAPACITY / 2;
        let next = || {
            let bytes = unless_blocked(self.0.read(PART_BYTES_MAX, true))?.ok()?;
            let is_all = bytes.len() == PART_BYTES_MAX || self.0.has_ended();
            let len = bytes
                .iter()
                .position(|byte| *byte == b'\n')
                .map(|at| at + 1)
                .or(is_all.then_some(bytes.len()))?;
            self.0.read(len, false).ok()
        };
        self.0.until(next).await
    }
}
