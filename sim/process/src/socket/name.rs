//! The names of sockets, and their `struct sockaddr`.

use std::ffi::OsStr;
use std::fmt;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

use super::read;

/// `struct sockaddr_in` of `include/uapi/linux/in.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Version4 {
    family: u16,
    /// Big-endian.
    port: [u8; 2],
    address: [u8; 4],
    padding: [u8; 8],
}

/// `struct sockaddr_in6` of `include/uapi/linux/in6.h`, without the scope at its end, which a guest may leave out.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Version6 {
    family: u16,
    /// Big-endian.
    port: [u8; 2],
    flow: u32,
    address: [u8; 16],
}

/// `struct sockaddr_nl` of `include/uapi/linux/netlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Netlink {
    family: u16,
    padding: u16,
    port: u32,
    groups: u32,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum SocketName {
    /// Connecting to it dissolves a connection.
    Unspecified,
    Internet(SocketAddr),
    /// A path as the guest gave it, or an abstract name with its leading zero. It is empty for a socket without a name.
    Unix(Vec<u8>),
    /// The kernel has port 0.
    Netlink {
        port: u32,
        groups: u32,
    },
}

impl SocketName {
    pub(crate) fn decode(bytes: &[u8]) -> nix::Result<Self> {
        let (family, rest) = bytes.split_first_chunk().ok_or(Errno::EINVAL)?;
        Ok(match i32::from(u16::from_le_bytes(*family)) {
            libc::AF_UNSPEC => Self::Unspecified,
            libc::AF_INET => {
                let Version4 { port, address, .. } = read(bytes)?;
                Self::Internet((address, u16::from_be_bytes(port)).into())
            }
            libc::AF_INET6 => {
                let Version6 { port, address, .. } = read(bytes)?;
                Self::Internet((address, u16::from_be_bytes(port)).into())
            }
            libc::AF_NETLINK => {
                let Netlink { port, groups, .. } = read(bytes)?;
                Self::Netlink { port, groups }
            }
            libc::AF_UNIX if bytes.len() > size_of::<libc::sockaddr_un>() => return Err(Errno::EINVAL),
            libc::AF_UNIX if rest.starts_with(&[0]) => Self::Unix(rest.to_vec()),
            libc::AF_UNIX => Self::Unix(rest.iter().copied().take_while(|byte| *byte != 0).collect()),
            _ => return Err(Errno::EAFNOSUPPORT),
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Unspecified => bytes_of(&(libc::AF_UNSPEC as u16)).to_vec(),
            Self::Internet(SocketAddr::V4(it)) => {
                let name = Version4 {
                    family: libc::AF_INET as u16,
                    port: it.port().to_be_bytes(),
                    address: it.ip().octets(),
                    ..Version4::zeroed()
                };
                bytes_of(&name).to_vec()
            }
            Self::Internet(SocketAddr::V6(it)) => {
                let name = Version6 {
                    family: libc::AF_INET6 as u16,
                    port: it.port().to_be_bytes(),
                    flow: 0,
                    address: it.ip().octets(),
                };
                [bytes_of(&name), bytes_of(&it.scope_id())].concat()
            }
            &Self::Netlink { port, groups } => {
                bytes_of(&Netlink { family: libc::AF_NETLINK as u16, padding: 0, port, groups }).to_vec()
            }
            // A `struct sockaddr_un` ends with its name. Only a path has a final zero (unix(7)).
            Self::Unix(name) => {
                let end: &[u8] = if self.path().is_some() { &[0] } else { &[] };
                [bytes_of(&(libc::AF_UNIX as u16)), name, end].concat()
            }
        }
    }

    /// The file of a Unix name.
    pub(crate) fn path(&self) -> Option<&OsStr> {
        match self {
            Self::Unix(name) if name.first().is_some_and(|byte| *byte != 0) => Some(OsStr::from_bytes(name)),
            _ => None,
        }
    }
}

impl fmt::Display for SocketName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unspecified => f.write_str("{AF_UNSPEC}"),
            Self::Internet(SocketAddr::V4(address)) => write!(f, "{{AF_INET, {address}}}"),
            Self::Internet(SocketAddr::V6(address)) => write!(f, "{{AF_INET6, {address}}}"),
            Self::Unix(name) => {
                write!(f, "{{AF_UNIX, {:?}}}", String::from_utf8_lossy(name).trim_end_matches('\0'))
            }
            Self::Netlink { .. } => f.write_str("netlink"),
        }
    }
}
