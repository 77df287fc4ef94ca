//! Calls that describe the machine. The answers are fixed, so that no run depends on the host.

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::Mode;
use super::io::total_len;
use super::{Call, Exception, Reply};
use crate::abi::{Limit, Ptr, SECOND, Span};
use crate::descriptor::DESCRIPTORS_MAX;
use crate::gap::Feature;
use crate::limits::MEMORY_BYTES;
use crate::trace::USER_ID;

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

impl Call<'_> {
    pub(super) fn umask(&self, mask: Mode) -> Reply {
        Ok(std::mem::replace(&mut self.thread.process.state.borrow_mut().umask, u64::from(mask.0 & 0o777)))
    }

    pub(super) fn put_user_ids(&self, ids: [Ptr<u32>; 3]) -> Reply {
        ids.into_iter().try_fold(0, |_, id| self.put(id, USER_ID as u32))
    }

    pub(super) fn uname(&self, result: Ptr<SystemNames>) -> Reply {
        let name = |text: &str| std::array::from_fn(|index| text.as_bytes().get(index).copied().unwrap_or(0));
        let names = SystemNames {
            system: name("Linux"),
            node: name(&self.kernel.files.host_names.of(&self.kernel.node)),
            release: name("6.1.0"),
            version: name("#1"),
            machine: name("x86_64"),
            domain: name("(none)"),
        };
        self.put(result, names)
    }

    pub(super) fn sysinfo(&self, result: Ptr<SysInfo>) -> Reply {
        let facts = SysInfo {
            uptime_seconds: self.kernel.now() / SECOND,
            total_ram: MEMORY_BYTES,
            free_ram: MEMORY_BYTES / 2,
            processes: 1,
            unit_bytes: 1,
            ..SysInfo::zeroed()
        };
        self.put(result, facts)
    }

    /// Returns ticks of 10 ms.
    pub(super) fn times(&self, usage: Ptr<libc::tms>) -> Reply {
        self.put_zeros(usage).map(|_| self.kernel.now() / 10_000_000)
    }

    /// The machine has one core. Runtimes then start the fewest threads, and never spin.
    pub(super) fn affinity(&self, set: Ptr<u64>) -> Reply {
        self.put(set, 1).map(|_| 8)
    }

    pub(super) fn random(&self, buffer: Span) -> Reply {
        let mut bytes = vec![0; total_len(&[buffer])];
        self.kernel.fill_random(&mut bytes);
        self.scatter(&[buffer], &bytes)
    }

    pub(super) fn limit(&self, resource: u32, new: Ptr<Limit>, old: Ptr<Limit>) -> Reply {
        let limits = &mut self.thread.process.state.borrow_mut().limits;
        let usual = match resource as _ {
            libc::RLIMIT_STACK => 8 << 20,
            libc::RLIMIT_NOFILE => DESCRIPTORS_MAX as u64,
            libc::RLIMIT_CORE => 0,
            _ => libc::RLIM_INFINITY,
        };
        let before = limits.get(&resource).copied().unwrap_or(Limit { soft: usual, hard: usual });
        if !new.is_null() {
            let limit = self.tracee.load(new)?;
            if limit.soft > limit.hard {
                return Err(Errno::EINVAL.into());
            }
            if limit.hard > before.hard {
                return Err(Errno::EPERM.into());
            }
            limits.insert(resource, limit);
        }
        self.put(old, before)
    }

    pub(super) fn prctl(&self, option: i32) -> Reply {
        match option {
            libc::PR_SET_NAME | libc::PR_GET_NAME => Err(Exception::Native),
            libc::PR_SET_PDEATHSIG => {
                self.ignores(Feature::ProcessOption(option));
                Ok(0)
            }
            libc::PR_SET_TIMERSLACK | libc::PR_SET_DUMPABLE => Ok(0),
            _ => Err(Exception::Lacks(Feature::ProcessOption(option), Errno::EINVAL)),
        }
    }
}
