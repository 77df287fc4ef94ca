//! Calls that describe the machine, and the use of its resources. No answer depends on the host.

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Flags, Pid};
use super::{Call, Reply};
use crate::abi::{Limit, Ptr, SECOND, Span, TimeStruct as _, Timeval};
use crate::clock::TICK_NANOS;
use crate::credentials::Capability;
use crate::gap::Feature;
use crate::kernel::RELEASE;
use crate::procfs::RESIDENT_BYTES;

/// A string that zeros fill up.
type SystemName = [u8; 65];

/// `struct new_utsname` of `include/uapi/linux/utsname.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct SystemNames {
    system: SystemName,
    node: SystemName,
    release: SystemName,
    version: SystemName,
    machine: SystemName,
    domain: SystemName,
}
const _: () = assert!(size_of::<SystemNames>() == size_of::<libc::utsname>());

/// `struct sysinfo` of `include/uapi/linux/sysinfo.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct SysInfo {
    uptime_seconds: u64,
    loads: [u64; 3],
    total_ram: u64,
    free_ram: u64,
    shared_ram: u64,
    buffer_ram: u64,
    total_swap: u64,
    free_swap: u64,
    processes: u16,
    padding: [u8; 6],
    total_high: u64,
    free_high: u64,
    unit_bytes: u32,
    end_padding: [u8; 4],
}

/// `struct rusage` of `include/uapi/linux/resource.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Usage {
    user_time: Timeval,
    system_time: Timeval,
    resident_kibibytes_max: u64,
    counts: [u64; 13],
}
const _: () = assert!(size_of::<Usage>() == size_of::<libc::rusage>());

impl Usage {
    pub(super) fn of(cpu_nanos: u64) -> Self {
        Self {
            user_time: Timeval::from_nanos(cpu_nanos),
            resident_kibibytes_max: RESIDENT_BYTES >> 10,
            ..Self::zeroed()
        }
    }
}

/// `struct tms` of `include/uapi/linux/times.h`, in ticks.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Times {
    user: u64,
    system: u64,
    children_user: u64,
    children_system: u64,
}

impl Call<'_> {
    pub(super) fn uname(&self, result: Ptr<SystemNames>) -> Reply {
        let name = |text: &str| std::array::from_fn(|index| text.as_bytes().get(index).copied().unwrap_or(0));
        let names = SystemNames {
            system: name("Linux"),
            node: name(&self.kernel.hosts.own_name()),
            release: name(RELEASE),
            version: name("#1"),
            machine: name(std::env::consts::ARCH),
            domain: name("(none)"),
        };
        self.put(result, names)
    }

    pub(super) fn sysinfo(&self, result: Ptr<SysInfo>) -> Reply {
        let facts = SysInfo {
            uptime_seconds: self.kernel.now() / SECOND,
            total_ram: self.kernel.memory_bytes.get(),
            free_ram: self.kernel.memory_bytes.get() / 2,
            processes: self.kernel.threads.borrow().len() as u16,
            unit_bytes: 1,
            ..SysInfo::zeroed()
        };
        self.put(result, facts)
    }

    pub(super) fn times(&self, result: Ptr<Times>) -> Reply {
        let user = self.thread.process.cpu_nanos.get() / TICK_NANOS;
        let children_user = self.thread.process.children_cpu_nanos.get() / TICK_NANOS;
        self.put(result, Times { user, children_user, ..Times::zeroed() })
            .map(|_| self.kernel.now() / TICK_NANOS)
    }

    pub(super) fn usage(&self, who: i32, result: Ptr<Usage>) -> Reply {
        let nanos = match who {
            libc::RUSAGE_SELF => &self.thread.process.cpu_nanos,
            libc::RUSAGE_CHILDREN => &self.thread.process.children_cpu_nanos,
            libc::RUSAGE_THREAD => &self.thread.cpu_nanos,
            _ => return Err(Errno::EINVAL.into()),
        };
        self.put_required(result, Usage::of(nanos.get()))
    }

    pub(super) fn random(&self, buffer: Span, flags: Flags) -> Reply {
        flags.allow_only((libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) as i32)?;
        let mut bytes = vec![0; Span::total_len(&[buffer])];
        self.thread.random.fill(&mut bytes);
        self.scatter(&[buffer], &bytes)
    }

    pub(super) fn limit(&self, id: Pid, resource: u32, new: Ptr<Limit>, old: Ptr<Limit>) -> Reply {
        let thread = self.named_thread(id)?;
        let before = thread.process.limits().get(resource)?;
        if !new.is_null() {
            let limit = self.tracee.load(new)?;
            let may_raise = self.has(Capability::SysResource);
            thread.process.state.borrow_mut().limits.set(resource, limit, may_raise)?;
            match resource as _ {
                // The real kernel keeps the memory.
                libc::RLIMIT_AS | libc::RLIMIT_DATA | libc::RLIMIT_STACK => {
                    self.tracee.set_limit(&thread.tracee, resource, limit.soft)?;
                }
                libc::RLIMIT_CPU if limit.soft != libc::RLIM_INFINITY => self.ignores(Feature::CpuLimit),
                _ => {}
            }
        }
        self.put(old, before)
    }
}
