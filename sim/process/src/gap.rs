//! The parts of Linux that guests ask for, and that this crate lacks.

use std::fmt;
use std::path::Path;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use crate::calls::call_name;

/// Runtimes and common tools try these calls, beside those that the table refuses.
const PROBED_CALLS: [Sysno; 7] = [
    Sysno::fgetxattr,
    Sysno::fsetxattr,
    Sysno::get_mempolicy,
    Sysno::getxattr,
    Sysno::lgetxattr,
    Sysno::mincore,
    Sysno::pidfd_open,
];

/// They also look at these files and folders, mostly for the size and the limits of the machine.
const PROBED_FILES: [&str; 18] = [
    "/proc/cgroups",
    "/proc/cpuinfo",
    "/proc/filesystems",
    "/proc/mounts",
    "/proc/net/if_inet6",
    "/proc/net/ipv6_route",
    "/proc/self/auxv",
    "/proc/self/cgroup",
    "/proc/self/coredump_filter",
    "/proc/self/fd",
    "/proc/self/mountinfo",
    "/proc/self/stat",
    "/proc/self/statm",
    "/proc/stat",
    "/proc/sys",
    "/proc/version",
    "/proc/version_signature",
    "/sys",
];

/// Allocators and runtimes try these options of `prctl`.
const PROBED_PROCESS_OPTIONS: [i32; 5] = [
    libc::PR_SET_VMA,
    libc::PR_GET_THP_DISABLE,
    libc::PR_SET_THP_DISABLE,
    libc::PR_CAPBSET_READ,
    libc::PR_SET_PDEATHSIG,
];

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
    /// A path in `/proc` or `/sys`.
    File(String),
    SocketOption {
        level: i32,
        option: i32,
    },
    /// An address is taken, and the socket has asked to share it.
    SharedPort,
    ProcessOption(i32),
    AddressFamily(i32),
    AllocationMode,
    UnnamedFile,
    SignalDrivenIo,
    ProgramOnVolume,
    /// The supervisor needs a real descriptor for each open file of the host, and for each mapped file.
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
    /// `None` if the option works, or if it only tunes the speed of a real network.
    pub(crate) fn of_socket_option(level: i32, option: i32) -> Option<Self> {
        match (level, option) {
            (libc::SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO | libc::SO_REUSEADDR)
            | (libc::SOL_SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF | libc::SO_PRIORITY)
            | (libc::IPPROTO_TCP, libc::TCP_NODELAY | libc::TCP_QUICKACK | libc::TCP_CORK)
            | (libc::IPPROTO_TCP, libc::TCP_DEFER_ACCEPT | libc::TCP_FASTOPEN)
            | (libc::IPPROTO_IP, libc::IP_TOS) => None,
            _ => Some(Self::SocketOption { level, option }),
        }
    }

    fn is_probed(&self) -> bool {
        match self {
            Self::Call(number, _) => PROBED_CALLS.iter().any(|call| call.id() as u64 == *number),
            // The JVM looks for the folder of its own thread.
            Self::File(path) if path.strip_prefix("/proc/").is_some_and(|id| id.parse::<u32>().is_ok()) => {
                true
            }
            Self::File(path) => PROBED_FILES.iter().any(|probed| Path::new(path).starts_with(probed)),
            Self::ProcessOption(option) => PROBED_PROCESS_OPTIONS.contains(option),
            Self::AddressFamily(family) => *family == libc::AF_INET6,
            // `cp` tries it for every file.
            Self::Ioctl(request) => *request as libc::Ioctl == libc::FICLONE,
            Self::SocketOption { level, option } => common_option_name(*level, *option).is_some(),
            Self::RefusedCall(_) | Self::AllocationMode | Self::UnnamedFile => true,
            Self::SharedPort | Self::SignalDrivenIo | Self::ProgramOnVolume | Self::HostDescriptors => false,
        }
    }
}

fn common_option_name(level: i32, option: i32) -> Option<&'static str> {
    Some(match (level, option) {
        (libc::SOL_SOCKET, libc::SO_BROADCAST) => "SO_BROADCAST",
        (libc::SOL_SOCKET, libc::SO_KEEPALIVE) => "SO_KEEPALIVE",
        (libc::SOL_SOCKET, libc::SO_LINGER) => "SO_LINGER",
        (libc::SOL_SOCKET, libc::SO_REUSEPORT) => "SO_REUSEPORT",
        (libc::IPPROTO_IP, libc::IP_RECVERR) => "IP_RECVERR",
        (libc::IPPROTO_TCP, libc::TCP_KEEPCNT) => "TCP_KEEPCNT",
        (libc::IPPROTO_TCP, libc::TCP_KEEPIDLE) => "TCP_KEEPIDLE",
        (libc::IPPROTO_TCP, libc::TCP_KEEPINTVL) => "TCP_KEEPINTVL",
        (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT) => "TCP_USER_TIMEOUT",
        _ => return None,
    })
}

fn common_ioctl_name(request: u32) -> Option<&'static str> {
    Some(match request as libc::Ioctl {
        libc::FIOASYNC => "FIOASYNC",
        libc::FIONREAD => "FIONREAD",
        libc::FICLONE => "FICLONE",
        libc::FS_IOC_GETFLAGS => "FS_IOC_GETFLAGS",
        libc::TIOCOUTQ => "SIOCOUTQ",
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
            Feature::File(ref path) => write!(f, "{}", path.escape_debug()),
            Feature::SocketOption { level, option } => match common_option_name(level, option) {
                Some(name) => f.write_str(name),
                None => write!(f, "socket option {option} of level {level}"),
            },
            Feature::ProcessOption(option) => write!(f, "prctl {option:#x}"),
            Feature::AddressFamily(libc::AF_INET6) => f.write_str("AF_INET6"),
            Feature::AddressFamily(family) => write!(f, "address family {family}"),
            Feature::AllocationMode => f.write_str("fallocate (modes)"),
            Feature::SharedPort => f.write_str("SO_REUSEPORT"),
            Feature::UnnamedFile => f.write_str("O_TMPFILE"),
            Feature::SignalDrivenIo => f.write_str("O_ASYNC"),
            Feature::ProgramOnVolume => f.write_str("execve (of a file that a guest wrote)"),
            Feature::HostDescriptors => f.write_str("more open files than the host's `ulimit -n`"),
        }
    }
}
