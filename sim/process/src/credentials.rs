//! The users and groups of a process (credentials(7)). No guest has a capability or a supplementary group.

use nix::errno::Errno;

/// The user and the group of every command. Some servers refuse to run as root.
pub(crate) const USER_ID: u32 = 1000;

/// The three ids of a user, or of a group. That for the file system is always the effective one.
#[derive(Clone, Copy)]
pub(crate) struct Ids {
    pub(crate) real: u32,
    pub(crate) effective: u32,
    pub(crate) saved: u32,
}

#[derive(Clone, Copy)]
pub(crate) struct Credentials {
    pub(crate) user: Ids,
    pub(crate) group: Ids,
}

impl Credentials {
    pub(crate) const OF_USER: Self = {
        let ids = Ids { real: USER_ID, effective: USER_ID, saved: USER_ID };
        Self { user: ids, group: ids }
    };
}

impl Ids {
    /// The ids after setresuid(2). `None` keeps an id, and a new one must be among the three.
    pub(crate) fn with(self, [real, effective, saved]: [Option<u32>; 3]) -> nix::Result<Self> {
        let choose = |new: Option<u32>, old| match new {
            Some(new) if ![self.real, self.effective, self.saved].contains(&new) => Err(Errno::EPERM),
            new => Ok(new.unwrap_or(old)),
        };
        Ok(Self {
            real: choose(real, self.real)?,
            effective: choose(effective, self.effective)?,
            saved: choose(saved, self.saved)?,
        })
    }
}
