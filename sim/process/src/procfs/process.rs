//! The folders of processes and threads.

use std::collections::BTreeMap;
use std::fs;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::{KernelFile, machine, network};
use crate::abi::PAGE_BYTES;
use crate::arch::layouts::FURTHER_MAP_DETAILS;
use crate::clock::TICK_NANOS;
use crate::credentials::Ids;
use crate::descriptor::{Description, Descriptor};
use crate::files::Caller;
use crate::kernel::Kernel;
use crate::process::Process;
use crate::resources::RESOURCES;
use crate::scheduler::State;
use crate::signal::{Disposition, SIGRTMAX, bit};
use crate::thread::Thread;
use crate::trace::Region;

/// The resident memory that each process claims. The real figure differs between hosts.
pub(crate) const RESIDENT_BYTES: u64 = 16 << 20;

/// A thread, or a process with its first thread. A process that has ended has none.
struct Task {
    id: i32,
    process: Rc<Process>,
    thread: Option<Rc<Thread>>,
}

type Render = fn(&Task, &Kernel) -> Vec<u8>;

const FILES: [(&str, Render); 14] = [
    ("cgroup", |_, _| b"0::/\n".to_vec()),
    ("cmdline", |task, _| task.real_entry("cmdline")),
    ("environ", |task, _| task.real_entry("environ")),
    ("io", |_, _| b"rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\nwrite_bytes: 0\n".to_vec()),
    ("limits", |task, _| task.limits().into()),
    ("maps", |task, kernel| {
        task.regions().iter().map(|it| line_of_map(kernel, it)).collect::<String>().into()
    }),
    ("mountinfo", |_, kernel| machine::mount_details(kernel).into()),
    ("mounts", |_, kernel| machine::mounts(kernel).into()),
    ("oom_score_adj", |_, _| b"0\n".to_vec()),
    ("smaps", |task, kernel| task.map_details(kernel).into()),
    ("stat", |task, kernel| task.stat(kernel).into()),
    ("statm", |task, _| {
        format!("{} {} 0 0 0 0 0\n", task.virtual_bytes() / PAGE_BYTES, task.resident_bytes() / PAGE_BYTES)
            .into()
    }),
    ("status", |task, kernel| task.status(kernel).into()),
    ("wchan", |_, _| b"0".to_vec()),
];

/// The entries of `/proc` that stand for processes. A thread's folder is found there too, but not listed.
pub(super) fn folders(caller: &Caller<'_>, only: Option<&str>) -> Vec<(String, KernelFile)> {
    let ids = match only {
        Some(name) => Vec::from_iter(Task::find(caller.kernel, name).map(|task| task.id)),
        None => caller.kernel.processes.borrow().keys().copied().collect(),
    };
    let mut entries = Vec::from_iter(ids.iter().map(|id| (id.to_string(), KernelFile::Folder)));
    if let Some(Thread { id, process, .. }) = caller.thread {
        entries.push(("self".to_owned(), KernelFile::Link(process.id.to_string().into())));
        entries
            .push(("thread-self".to_owned(), KernelFile::Link(format!("{}/task/{id}", process.id).into())));
    }
    entries
}

/// The folder of a task, or one below it.
pub(super) struct FolderOfProcess<'a> {
    task: Task,
    subfolder: Option<&'a str>,
}

impl<'a> FolderOfProcess<'a> {
    pub(super) fn parse(kernel: &Kernel, path: &'a str) -> Option<Self> {
        let names = Vec::from_iter(path.strip_prefix("/proc/")?.split('/'));
        let ([_, "task", id, rest @ ..] | [id, rest @ ..]) = &names[..] else { return None };
        Some(Self { task: Task::find(kernel, id)?, subfolder: rest.first().copied() })
    }

    pub(super) fn entries(&self, kernel: &Kernel, only: Option<&str>) -> BTreeMap<String, KernelFile> {
        let state = self.task.process.state.borrow();
        let numbers = match only.map(str::parse) {
            Some(Ok(number)) => number..=number,
            _ => 0..=i32::MAX,
        };
        let of_descriptors = |file: fn(&Descriptor) -> KernelFile| {
            state
                .descriptors
                .0
                .range(numbers.clone())
                .map(|(number, it)| (number.to_string(), file(it)))
                .collect()
        };
        match self.subfolder {
            None => self.task.entries(),
            Some("fd") => of_descriptors(|it| KernelFile::DescriptorLink(Rc::clone(&it.description))),
            Some("fdinfo") => of_descriptors(descriptor_details),
            Some("net") => network::FILES
                .iter()
                .map(|(name, render)| (name.to_string(), KernelFile::of_text(*render)))
                .collect(),
            Some(_) => {
                let ids = kernel.threads_of(&self.task.process).into_iter().map(|thread| thread.id);
                ids.chain([self.task.process.id]).map(|id| (id.to_string(), KernelFile::Folder)).collect()
            }
        }
    }
}

fn descriptor_details(descriptor: &Descriptor) -> KernelFile {
    let description: &Description = &descriptor.description;
    let position = description.file().map_or(0, |file| file.position.get());
    let flags = description.flags.get() | if descriptor.closes_on_exec { libc::O_CLOEXEC } else { 0 };
    KernelFile::of_text(move |_| format!("pos:\t{position}\nflags:\t0{flags:o}\nmnt_id:\t1\n"))
}

/// A line of proc_pid_maps(5), without the host's devices and inodes.
fn line_of_map(kernel: &Kernel, region: &Region) -> String {
    let Region { addresses, rights, offset, name, .. } = region;
    let stored = kernel.mappings.mirrored_by(region).map(|mapped| mapped.entry.shown_path());
    let name = stored.unwrap_or_else(|| kernel.files.base.mapped_path(name.as_ref()));
    format!(
        "{:08x}-{:08x} {rights} {offset:08x} 00:00 0 {}\n",
        addresses.start,
        addresses.end,
        name.display()
    )
}

impl Task {
    fn find(kernel: &Kernel, name: &str) -> Option<Self> {
        Self::with_id(kernel, name.parse().ok()?)
    }

    fn with_id(kernel: &Kernel, id: i32) -> Option<Self> {
        let thread = kernel.thread(id);
        let process =
            thread.as_ref().map(|thread| Rc::clone(&thread.process)).or_else(|| kernel.process(id))?;
        Some(Self { id, process, thread })
    }

    fn entries(&self) -> BTreeMap<String, KernelFile> {
        let id = self.id;
        let text = |render: Render| {
            KernelFile::Text(Rc::new(move |kernel| {
                Ok(render(&Self::with_id(kernel, id).ok_or(Errno::ESRCH)?, kernel))
            }))
        };
        let mut entries = Vec::from(FILES.map(|(name, render)| (name, text(render))));
        entries.extend(["fd", "fdinfo", "net", "task"].map(|name| (name, KernelFile::Folder)));
        if let Some(thread) = &self.thread {
            let state = self.process.state.borrow();
            entries.push(("comm", KernelFile::ThreadName(Rc::downgrade(thread))));
            entries.push(("cwd", KernelFile::EntryLink(Rc::clone(&state.directory))));
            entries.push(("exe", KernelFile::EntryLink(Rc::clone(&state.program))));
            entries.push(("root", KernelFile::Link("/".into())));
        }
        entries.into_iter().map(|(name, file)| (name.to_owned(), file)).collect()
    }

    /// A file of the real `/proc` that shows only the guest's own memory.
    fn real_entry(&self, name: &str) -> Vec<u8> {
        self.thread
            .as_ref()
            .and_then(|thread| fs::read(thread.tracee.proc_entry(name)).ok())
            .unwrap_or_default()
    }

    fn regions(&self) -> Vec<Region> {
        self.thread.as_ref().map_or_else(Vec::new, |thread| thread.tracee.shown_regions())
    }

    fn virtual_bytes(&self) -> u64 {
        self.regions().iter().map(|region| region.addresses.end - region.addresses.start).sum()
    }

    fn resident_bytes(&self) -> u64 {
        if self.thread.is_some() { RESIDENT_BYTES } else { 0 }
    }

    fn map_details(&self, kernel: &Kernel) -> String {
        let entry = |region: &Region| {
            let size = (region.addresses.end - region.addresses.start) >> 10;
            let line = line_of_map(kernel, region);
            format!("{line}Size: {size} kB\nRss: 0 kB\nPss: 0 kB\n{FURTHER_MAP_DETAILS}Swap: 0 kB\n")
        };
        self.regions().iter().map(entry).collect()
    }

    fn name(&self) -> String {
        let name = self.thread.as_ref().map_or(&self.process.name, |thread| &thread.name);
        String::from_utf8_lossy(&name.borrow()).into_owned()
    }

    /// Its letter, and the word for that.
    fn state(&self) -> (char, &'static str) {
        match &self.thread {
            None => ('Z', "zombie"),
            Some(_) if self.process.is_stopped.get() => ('T', "stopped"),
            Some(thread) if thread.task.state() == State::Waiting => ('S', "sleeping"),
            Some(_) => ('R', "running"),
        }
    }

    /// The signals that are pending for the thread, blocked, ignored, and handled.
    fn signal_sets(&self) -> [u64; 4] {
        let select =
            |holds: &dyn Fn(i32) -> bool| (1..=SIGRTMAX).filter(|number| holds(*number)).map(bit).sum();
        [
            self.thread.as_ref().map_or(0, |thread| thread.signals.mask()),
            self.thread.as_ref().map_or(0, |thread| thread.tracee.blocked_signals()),
            select(&|number| self.process.action(number).is_ignoring()),
            select(&|number| self.process.action(number).disposition(number) == Disposition::Handle),
        ]
    }

    fn stat(&self, kernel: &Kernel) -> String {
        let process = &self.process;
        let cpu_nanos = match &self.thread {
            Some(thread) if thread.id != process.id => thread.cpu_nanos.get(),
            _ => process.cpu_nanos.get(),
        };
        let nice = self.thread.as_ref().map_or(0, |thread| thread.scheduling.borrow().nice);
        let session = process.state.borrow().session;
        // These are the numbers of the fields in proc_pid_stat(5). The others are zero.
        let fields = BTreeMap::from([
            (4, i64::from(process.parent.get())),
            (5, process.group().into()),
            (6, session.into()),
            (8, -1),
            (14, (cpu_nanos / TICK_NANOS) as i64),
            (16, (process.children_cpu_nanos.get() / TICK_NANOS) as i64),
            (18, (20 + nice).into()),
            (19, nice.into()),
            (20, kernel.threads_of(process).len().max(1) as i64),
            (22, (process.started / TICK_NANOS) as i64),
            (23, self.virtual_bytes() as i64),
            (24, (self.resident_bytes() / PAGE_BYTES) as i64),
            (25, i64::MAX),
            (38, process.exit_signal.get().into()),
        ]);
        let numbers: String =
            (4..=52).map(|field| format!(" {}", fields.get(&field).unwrap_or(&0))).collect();
        format!("{} ({}) {}{numbers}\n", self.id, self.name(), self.state().0)
    }

    fn status(&self, kernel: &Kernel) -> String {
        let process = &self.process;
        let state = process.state.borrow();
        let ids = |Ids { real, effective, saved }| format!("{real}\t{effective}\t{saved}\t{effective}");
        let size = |bytes: u64| format!("{:>8} kB", bytes >> 10);
        let set = |bits: u64| format!("{bits:016x}");
        let (letter, word) = self.state();
        let [pending, blocked, ignored, handled] = self.signal_sets();
        let lines = [
            ("Name", self.name()),
            ("Umask", format!("{:04o}", state.umask)),
            ("State", format!("{letter} ({word})")),
            ("Tgid", process.id.to_string()),
            ("Pid", self.id.to_string()),
            ("PPid", process.parent.get().to_string()),
            ("TracerPid", "0".to_owned()),
            ("Uid", ids(state.credentials.user)),
            ("Gid", ids(state.credentials.group)),
            ("Groups", state.credentials.groups.iter().map(|group| format!("{group} ")).collect()),
            ("NSpid", self.id.to_string()),
            ("VmPeak", size(self.virtual_bytes())),
            ("VmSize", size(self.virtual_bytes())),
            ("VmHWM", size(self.resident_bytes())),
            ("VmRSS", size(self.resident_bytes())),
            ("VmSwap", size(0)),
            ("Threads", kernel.threads_of(process).len().max(1).to_string()),
            ("SigPnd", set(pending)),
            ("ShdPnd", set(process.signals.mask())),
            ("SigBlk", set(blocked)),
            ("SigIgn", set(ignored)),
            ("SigCgt", set(handled)),
            ("CapEff", set(state.credentials.capabilities.effective)),
            ("Cpus_allowed_list", machine::core_range(kernel)),
            ("voluntary_ctxt_switches", "0".to_owned()),
            ("nonvoluntary_ctxt_switches", "0".to_owned()),
        ];
        lines.iter().map(|(name, value)| format!("{name}:\t{value}\n")).collect()
    }

    fn limits(&self) -> String {
        let line = |name: &str, soft: &str, hard: &str, unit: &str| {
            format!("{name:<25} {soft:<20} {hard:<20} {unit:<10}\n")
        };
        let value = |limit: u64| {
            if limit == libc::RLIM_INFINITY { "unlimited".to_owned() } else { limit.to_string() }
        };
        let mut text = line("Limit", "Soft Limit", "Hard Limit", "Units");
        for ((name, unit), limit) in RESOURCES.into_iter().zip(self.process.limits().0) {
            text += &line(&format!("Max {name}"), &value(limit.soft), &value(limit.hard), unit);
        }
        text
    }
}
