//! The parts of Linux that guests ask for, and that this crate lacks.

use std::fmt;

use nix::errno::Errno;
use nix::libc;

use crate::arch::Sysno;
use crate::arch::layouts::call_of;
use crate::calls::call_name;

/// Runtimes and common tools try these calls, beside those that the table refuses.
const PROBED_CALLS: [Sysno; 3] = [Sysno::mincore, Sysno::perf_event_open, Sysno::seccomp];

/// A request of a guest that failed or was ignored, although Linux would have served it. It displays as a short name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// Whether programs routinely ask for this, and then do without. If the thread's next call prints or exits, the
    /// gap is observed again as no probe.
    pub is_probe: bool,
    pub(crate) feature: Feature,
    /// `None` if the request was ignored.
    pub(crate) error: Option<Errno>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    /// If only some arguments are affected, the text describes them.
    Call(u64, Option<&'static str>),
    RefusedCall(u64),
    Ioctl(u32),
    /// A command of `fcntl`.
    FileCommand(i32),
    /// A path in `/proc`, `/sys` or `/dev`.
    File(String),
    SocketOption {
        level: i32,
        option: i32,
    },
    /// A control message of `sendmsg`.
    Ancillary {
        level: i32,
        kind: i32,
    },
    UrgentData,
    ProcessOption(i32),
    AddressFamily(i32),
    /// The modes of `fallocate` that shift a file's content.
    AllocationMode,
    /// A part of io_uring, such as an operation, with its number.
    Ring {
        part: &'static str,
        number: u32,
    },
    CpuLimit,
    /// The supervisor needs a real descriptor for each mapped file.
    HostDescriptors,
}

impl Gap {
    pub(crate) fn new(feature: Feature, error: Option<Errno>) -> Self {
        Self { is_probe: feature.is_probed(), feature, error }
    }

    /// Whether a line of a program's output has the name of this gap.
    pub fn is_named_in(&self, line: &str) -> bool {
        let name = self.to_string();
        let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
        line.match_indices(&name).any(|(at, _)| {
            !line[..at].ends_with(is_in_word) && !line[at + name.len()..].starts_with(is_in_word)
        })
    }

    /// Whether a line has the name or the text of this gap's error. Errors with many other causes do not count.
    pub fn has_error_in(&self, line: &str) -> bool {
        let (name, text) = match self.error {
            Some(Errno::ENOSYS) => ("ENOSYS", "function not implemented"),
            Some(Errno::EOPNOTSUPP) => ("EOPNOTSUPP", "operation not supported"),
            Some(Errno::EAFNOSUPPORT) => ("EAFNOSUPPORT", "address family not supported"),
            _ => return false,
        };
        line.contains(name) || line.to_lowercase().contains(text)
    }
}

impl Feature {
    fn is_probed(&self) -> bool {
        match self {
            Self::Call(number, _) => call_of(*number).is_some_and(|call| PROBED_CALLS.contains(&call)),
            // `cp` tries it for every file.
            Self::Ioctl(request) => *request as libc::Ioctl == libc::FICLONE,
            // Real kernels differ in these too, by their version and their configuration.
            Self::File(_)
            | Self::FileCommand(_)
            | Self::ProcessOption(_)
            | Self::AddressFamily(_)
            | Self::SocketOption { .. }
            | Self::Ancillary { .. }
            | Self::RefusedCall(_)
            | Self::Ring { .. }
            | Self::AllocationMode => true,
            Self::UrgentData | Self::CpuLimit | Self::HostDescriptors => false,
        }
    }
}

fn common_option_name(level: i32, option: i32) -> Option<&'static str> {
    Some(match (level, option) {
        (libc::SOL_SOCKET, libc::SO_BINDTODEVICE) => "SO_BINDTODEVICE",
        (libc::SOL_SOCKET, libc::SO_RCVLOWAT) => "SO_RCVLOWAT",
        (libc::SOL_SOCKET, libc::SO_TIMESTAMP) => "SO_TIMESTAMP",
        (libc::IPPROTO_TCP, libc::TCP_CORK) => "TCP_CORK",
        (libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT) => "TCP_DEFER_ACCEPT",
        _ => return None,
    })
}

fn common_ioctl_name(request: u32) -> Option<&'static str> {
    Some(match request as libc::Ioctl {
        libc::FIONREAD => "FIONREAD",
        libc::FICLONE => "FICLONE",
        libc::FS_IOC_GETFLAGS => "FS_IOC_GETFLAGS",
        _ => return None,
    })
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.feature {
            Feature::Call(number, None) | Feature::RefusedCall(number) => f.write_str(&call_name(number)),
            Feature::Call(number, Some(case)) => write!(f, "{} ({case})", call_name(number)),
            Feature::Ioctl(request) => match common_ioctl_name(request) {
                Some(name) => write!(f, "ioctl {name}"),
                None => write!(f, "ioctl {request:#x}"),
            },
            Feature::FileCommand(command) => write!(f, "fcntl {command}"),
            Feature::File(ref path) => write!(f, "{}", path.escape_debug()),
            Feature::SocketOption { level, option } => match common_option_name(level, option) {
                Some(name) => f.write_str(name),
                None => write!(f, "socket option {option} of level {level}"),
            },
            Feature::ProcessOption(option) => write!(f, "prctl {option:#x}"),
            Feature::AddressFamily(libc::AF_PACKET) => f.write_str("AF_PACKET"),
            Feature::AddressFamily(family) => write!(f, "address family {family}"),
            Feature::Ancillary { level, kind } => write!(f, "control message {kind} of level {level}"),
            Feature::UrgentData => f.write_str("MSG_OOB"),
            Feature::AllocationMode => f.write_str("fallocate (collapse or insert)"),
            Feature::Ring { part, number } => write!(f, "io_uring {part} {number}"),
            Feature::CpuLimit => f.write_str("RLIMIT_CPU"),
            Feature::HostDescriptors => f.write_str("more mapped files than the host's `ulimit -Hn`"),
        }
    }
}
