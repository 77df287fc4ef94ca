//! Calls on the users, the groups and the options of a process.

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Id, Mode, Variadic};
use super::{Call, Exception, Reply};
use crate::abi::Ptr;
use crate::credentials::{Credentials, Ids};
use crate::gap::Feature;
use crate::signal::SIGNAL_MAX;
use crate::thread::NAME_BYTES_MAX;

/// `_LINUX_CAPABILITY_VERSION_3` of `include/uapi/linux/capability.h`. The first version has half the bits.
const CAPABILITY_VERSION: u32 = 0x2008_0522;
const OLDER_CAPABILITY_VERSIONS: [u32; 2] = [0x1998_0330, 0x2007_1026];
/// `CAP_LAST_CAP` of that header.
const LAST_CAPABILITY: u64 = 40;

/// The options of `prctl` that a program can only read back: how to set each, how to get it, and its default.
const KEPT_OPTIONS: [(i32, i32, u64); 5] = [
    (libc::PR_SET_DUMPABLE, libc::PR_GET_DUMPABLE, 1),
    (libc::PR_SET_KEEPCAPS, libc::PR_GET_KEEPCAPS, 0),
    (libc::PR_SET_NO_NEW_PRIVS, libc::PR_GET_NO_NEW_PRIVS, 0),
    (libc::PR_SET_THP_DISABLE, libc::PR_GET_THP_DISABLE, 0),
    (libc::PR_SET_TIMERSLACK, libc::PR_GET_TIMERSLACK, 50_000),
];

/// Which ids of a process a call means.
#[derive(Clone, Copy)]
pub(super) enum Principal {
    User,
    Group,
}

impl Principal {
    fn of(self, credentials: &mut Credentials) -> &mut Ids {
        match self {
            Self::User => &mut credentials.user,
            Self::Group => &mut credentials.group,
        }
    }
}

impl Call<'_> {
    pub(super) fn ids(&self, principal: Principal) -> Ids {
        *principal.of(&mut self.caller().credentials())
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
        let ids = self.ids(principal).with(new.map(Id::given))?;
        *principal.of(&mut self.thread.process.state.borrow_mut().credentials) = ids;
        Ok(0)
    }

    /// Without privileges, `setuid` sets only the effective id.
    pub(super) fn set_effective_id(&self, principal: Principal, id: Id) -> Reply {
        id.given().ok_or(Errno::EINVAL)?;
        self.set_ids(principal, [Id::UNCHANGED, id, Id::UNCHANGED])
    }

    /// How many words the sets of capabilities have in the caller's version. It learns ours if that is unknown.
    fn capability_words(&self, header: Ptr<u32>) -> Result<usize, Exception> {
        match self.tracee.load(header)? {
            version if version == OLDER_CAPABILITY_VERSIONS[0] => Ok(3),
            version if version == OLDER_CAPABILITY_VERSIONS[1] || version == CAPABILITY_VERSION => Ok(6),
            _ => self.put(header, CAPABILITY_VERSION).and(Err(Errno::EINVAL.into())),
        }
    }

    pub(super) fn capabilities(&self, header: Ptr<u32>, sets: Ptr<u32>) -> Reply {
        match self.capability_words(header) {
            // That is how a program asks for the version.
            Err(Exception::Error(Errno::EINVAL)) if sets.is_null() => Ok(0),
            words => self.put_all(sets, &vec![0; words?]),
        }
    }

    pub(super) fn set_capabilities(&self, header: Ptr<u32>, sets: Ptr<u32>) -> Reply {
        let sets = self.tracee.load_all(sets, self.capability_words(header)?)?;
        if sets.iter().all(|bits| *bits == 0) { Ok(0) } else { Err(Errno::EPERM.into()) }
    }

    pub(super) fn umask(&self, mask: Mode) -> Reply {
        Ok(std::mem::replace(&mut self.thread.process.state.borrow_mut().umask, mask.0 & 0o777).into())
    }

    pub(super) fn prctl(&self, option: i32, argument: Variadic) -> Reply {
        let process = &self.thread.process;
        match option {
            libc::PR_SET_NAME => {
                let bytes = self.tracee.read_some(argument.0, NAME_BYTES_MAX);
                self.thread.set_name(bytes.split(|byte| *byte == 0).next().unwrap_or_default());
            }
            libc::PR_GET_NAME => {
                let mut name = self.thread.name.borrow().clone();
                name.resize(NAME_BYTES_MAX + 1, 0);
                return self.put_all(argument.pointer(), &name);
            }
            libc::PR_SET_PDEATHSIG if argument.0 > SIGNAL_MAX as u64 => return Err(Errno::EINVAL.into()),
            libc::PR_SET_PDEATHSIG => process.parent_death_signal.set(argument.int()),
            libc::PR_GET_PDEATHSIG => {
                return self.put_required(argument.pointer(), process.parent_death_signal.get());
            }
            libc::PR_SET_CHILD_SUBREAPER => process.is_subreaper.set(argument.0 != 0),
            libc::PR_GET_CHILD_SUBREAPER => {
                return self.put_required(argument.pointer(), i32::from(process.is_subreaper.get()));
            }
            libc::PR_CAPBSET_READ if argument.0 > LAST_CAPABILITY => return Err(Errno::EINVAL.into()),
            libc::PR_CAPBSET_READ => return Ok(1),
            libc::PR_CAPBSET_DROP | libc::PR_SET_SECUREBITS | libc::PR_SET_MM => {
                return Err(Errno::EPERM.into());
            }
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
