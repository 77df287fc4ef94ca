//! Calls on the users, the groups and the options of a process.

use std::cell::RefMut;
use std::rc::Rc;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Id, Mode, Variadic};
use super::{Call, Exception, Reply};
use crate::abi::Ptr;
use crate::credentials::{Capability, CapabilitySets, Credentials, Ids, Principal};
use crate::gap::Feature;
use crate::signal::SIGRTMAX;
use crate::thread::TASK_COMM_LEN;

// From `include/uapi/linux/capability.h`. The first version has half the bits.
const _LINUX_CAPABILITY_VERSION_1: u32 = 0x1998_0330;
const _LINUX_CAPABILITY_VERSION_2: u32 = 0x2007_1026;
const _LINUX_CAPABILITY_VERSION_3: u32 = 0x2008_0522;
const CAP_LAST_CAP: u64 = 40;

/// The options of `prctl` that a program can only read back: how to set each, how to get it, and its default.
const KEPT_OPTIONS: [(i32, i32, u64); 3] = [
    (libc::PR_SET_DUMPABLE, libc::PR_GET_DUMPABLE, 1),
    (libc::PR_SET_THP_DISABLE, libc::PR_GET_THP_DISABLE, 0),
    (libc::PR_SET_TIMERSLACK, libc::PR_GET_TIMERSLACK, 50_000),
];

/// From `include/uapi/linux/limits.h`.
const NGROUPS_MAX: usize = 65_536;

/// `struct __user_cap_data_struct` of `include/uapi/linux/capability.h`: 32 bits of each set.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct CapabilityWords {
    effective: u32,
    permitted: u32,
    inheritable: u32,
}

impl Call<'_> {
    fn credentials(&self) -> RefMut<'_, Credentials> {
        RefMut::map(self.thread.process.state.borrow_mut(), |state| &mut state.credentials)
    }

    pub(super) fn ids(&self, principal: Principal) -> Ids {
        self.credentials().ids(principal)
    }

    pub(super) fn put_ids(&self, principal: Principal, results: [Ptr<u32>; 3]) -> Reply {
        let Ids { real, effective, saved } = self.ids(principal);
        results
            .into_iter()
            .zip([real, effective, saved])
            .try_fold(0, |_, (result, id)| self.put_required(result, id))
    }

    /// `setresuid`, or `setresgid`.
    pub(super) fn set_ids(&self, principal: Principal, new: [Id; 3]) -> Reply {
        self.credentials().set_ids(principal, new.map(Id::given))?;
        Ok(0)
    }

    /// Without privileges, `setuid` sets only the effective id.
    pub(super) fn set_id(&self, principal: Principal, id: Id) -> Reply {
        id.given().ok_or(Errno::EINVAL)?;
        let others = if self.credentials().may_take_any_id(principal) { id } else { Id::UNCHANGED };
        self.set_ids(principal, [others, id, others])
    }

    /// The saved id follows the effective one, unless that only returns to the real one (setreuid(2)).
    pub(super) fn set_two_ids(&self, principal: Principal, real: Id, effective: Id) -> Reply {
        let old = self.ids(principal);
        let saves = real.given().is_some() || effective.given().is_some_and(|id| id != old.real);
        let saved = saves.then(|| effective.given().unwrap_or(old.effective));
        self.credentials().set_ids(principal, [real.given(), effective.given(), saved])?;
        Ok(0)
    }

    pub(super) fn groups(&self, room: i32, list: Ptr<u32>) -> Reply {
        let groups = Rc::clone(&self.credentials().groups);
        match usize::try_from(room) {
            // That is how a program asks for their number.
            Ok(0) => {}
            Ok(room) if room >= groups.len() => _ = self.put_all(list, &groups)?,
            _ => return Err(Errno::EINVAL.into()),
        }
        Ok(groups.len() as u64)
    }

    pub(super) fn set_groups(&self, count: i32, list: Ptr<u32>) -> Reply {
        self.credentials().require(Capability::Setgid)?;
        let mut groups = match usize::try_from(count) {
            Ok(0) => Vec::new(),
            Ok(count @ ..=NGROUPS_MAX) => self.tracee.load_all(list, count)?,
            _ => return Err(Errno::EINVAL.into()),
        };
        groups.sort_unstable();
        self.credentials().groups = groups.into();
        Ok(0)
    }

    /// How many words each set of capabilities has in the caller's version. It learns ours if that is unknown.
    fn capability_words(&self, header: Ptr<u32>) -> Result<usize, Exception> {
        match self.tracee.load(header)? {
            _LINUX_CAPABILITY_VERSION_1 => Ok(1),
            _LINUX_CAPABILITY_VERSION_2 | _LINUX_CAPABILITY_VERSION_3 => Ok(2),
            _ => self.put(header, _LINUX_CAPABILITY_VERSION_3).and(Err(Errno::EINVAL.into())),
        }
    }

    pub(super) fn capabilities(&self, header: Ptr<u32>, sets: Ptr<CapabilityWords>) -> Reply {
        let CapabilitySets { effective, permitted, inheritable } = self.credentials().capabilities;
        let halves = [0, 32].map(|shift| CapabilityWords {
            effective: (effective >> shift) as u32,
            permitted: (permitted >> shift) as u32,
            inheritable: (inheritable >> shift) as u32,
        });
        match self.capability_words(header) {
            // That is how a program asks for the version.
            Err(Exception::Error(Errno::EINVAL)) if sets.is_null() => Ok(0),
            words => self.put_all(sets, &halves[..words?]),
        }
    }

    pub(super) fn set_capabilities(&self, header: Ptr<u32>, sets: Ptr<CapabilityWords>) -> Reply {
        let halves = self.tracee.load_all(sets, self.capability_words(header)?)?;
        let mut new = CapabilitySets::default();
        for (shift, half) in [0, 32].into_iter().zip(halves) {
            new.effective |= u64::from(half.effective) << shift;
            new.permitted |= u64::from(half.permitted) << shift;
            new.inheritable |= u64::from(half.inheritable) << shift;
        }
        self.credentials().set_capabilities(new)?;
        Ok(0)
    }

    pub(super) fn umask(&self, mask: Mode) -> Reply {
        Ok(std::mem::replace(&mut self.thread.process.state.borrow_mut().umask, mask.0 & 0o777).into())
    }

    pub(super) fn prctl(&self, option: i32, argument: Variadic) -> Reply {
        let process = &self.thread.process;
        match option {
            libc::PR_SET_NAME => {
                let bytes = self.tracee.read_some(argument.0, TASK_COMM_LEN - 1);
                self.thread.set_name(bytes.split(|byte| *byte == 0).next().unwrap_or_default());
            }
            libc::PR_GET_NAME => {
                let mut name = self.thread.name.borrow().clone();
                name.resize(TASK_COMM_LEN, 0);
                return self.put_all(argument.pointer(), &name);
            }
            libc::PR_SET_PDEATHSIG if argument.0 > SIGRTMAX as u64 => return Err(Errno::EINVAL.into()),
            libc::PR_SET_PDEATHSIG => process.parent_death_signal.set(argument.int()),
            libc::PR_GET_PDEATHSIG => {
                return self.put_required(argument.pointer(), process.parent_death_signal.get());
            }
            libc::PR_SET_CHILD_SUBREAPER => process.is_subreaper.set(argument.0 != 0),
            libc::PR_GET_CHILD_SUBREAPER => {
                return self.put_required(argument.pointer(), i32::from(process.is_subreaper.get()));
            }
            libc::PR_CAPBSET_DROP if !self.credentials().has(Capability::Setpcap) => {
                return Err(Errno::EPERM.into());
            }
            libc::PR_CAPBSET_READ | libc::PR_CAPBSET_DROP if argument.0 > CAP_LAST_CAP => {
                return Err(Errno::EINVAL.into());
            }
            libc::PR_CAPBSET_READ => return Ok(self.credentials().bounding_set >> argument.0 & 1),
            libc::PR_CAPBSET_DROP => self.credentials().bounding_set &= !(1 << argument.0),
            // The ambient set stays empty.
            libc::PR_CAP_AMBIENT if argument.int() != libc::PR_CAP_AMBIENT_RAISE => {}
            libc::PR_SET_KEEPCAPS => self.credentials().keeps_capabilities = argument.0 != 0,
            libc::PR_GET_KEEPCAPS => return Ok(self.credentials().keeps_capabilities.into()),
            libc::PR_SET_NO_NEW_PRIVS => self.credentials().gains_no_privileges |= argument.0 != 0,
            libc::PR_GET_NO_NEW_PRIVS => return Ok(self.credentials().gains_no_privileges.into()),
            libc::PR_SET_SECUREBITS | libc::PR_SET_MM => return Err(Errno::EPERM.into()),
            libc::PR_GET_SECUREBITS | libc::PR_GET_SECCOMP => {}
            _ => return self.keep_option(option, argument),
        }
        Ok(0)
    }

    fn keep_option(&self, option: i32, argument: Variadic) -> Reply {
        let Some((setter, _, default)) =
            KEPT_OPTIONS.into_iter().find(|(set, get, _)| [*set, *get].contains(&option))
        else {
            return Err(Exception::Lacks(Feature::ProcessOption(option), Errno::EINVAL));
        };
        let options = &mut self.thread.process.state.borrow_mut().options;
        if option == setter {
            options.insert(setter, argument.0);
            return Ok(0);
        }
        Ok(options.get(&setter).copied().unwrap_or(default))
    }
}
