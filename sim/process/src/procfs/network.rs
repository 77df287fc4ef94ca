//! The files of `/proc/net` (proc_net(5)). They list the sockets that a process has open, and count no traffic.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use nix::libc;

use crate::descriptor::Object;
use crate::kernel::Kernel;
use crate::socket::{Interface, Socket, SocketName, State};

/// Makes the text of a file.
type Text = fn(&Kernel) -> String;

pub(super) const FILES: &[(&str, Text)] = &[
    ("dev", devices),
    ("if_inet6", |_| format!("{:032x} 01 80 10 80       lo\n", Ipv6Addr::LOCALHOST.to_bits())),
    ("route", routes),
    ("tcp", |kernel| internet(kernel, libc::AF_INET, libc::SOCK_STREAM)),
    ("tcp6", |kernel| internet(kernel, libc::AF_INET6, libc::SOCK_STREAM)),
    ("udp", |kernel| internet(kernel, libc::AF_INET, libc::SOCK_DGRAM)),
    ("udp6", |kernel| internet(kernel, libc::AF_INET6, libc::SOCK_DGRAM)),
    ("unix", unix),
];

// From `include/uapi/linux/net.h`.
const __SO_ACCEPTCON: u32 = 1 << 16;
const SS_UNCONNECTED: u8 = 1;
const SS_CONNECTED: u8 = 3;

/// The open sockets of a family, by their inode numbers.
fn sockets(kernel: &Kernel, family: i32) -> BTreeMap<u64, Rc<dyn Socket>> {
    let mut sockets = BTreeMap::new();
    for process in kernel.processes.borrow().values() {
        for descriptor in process.state.borrow().descriptors.0.values() {
            if let Object::Socket(socket) = &descriptor.description.object
                && socket.class().family == family
            {
                sockets.insert(descriptor.description.number, Rc::clone(socket));
            }
        }
    }
    sockets
}

/// Linux prints each word of an address as the processor reads it.
fn hexadecimal(ip: IpAddr) -> String {
    let bytes = match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    bytes.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_le_bytes(*word))).collect()
}

/// As `get_tcp4_sock` in Linux's `net/ipv4/tcp_ipv4.c`, and its siblings.
fn internet(kernel: &Kernel, family: i32, kind: i32) -> String {
    let (any, titles): (IpAddr, _) = match family {
        libc::AF_INET => (Ipv4Addr::UNSPECIFIED.into(), "local_address rem_address  "),
        _ => (
            Ipv6Addr::UNSPECIFIED.into(),
            "local_address                         remote_address                       ",
        ),
    };
    let (more_titles, rest) = match kind {
        libc::SOCK_STREAM => ("", "1 0000000000000000 100 0 0 10 0"),
        _ => (" ref pointer drops", "2 0000000000000000 0"),
    };
    let address = |name| match name {
        Some(SocketName::Internet(address)) => address,
        _ => SocketAddr::new(any, 0),
    };
    let column = |address: SocketAddr| format!("{}:{:04X}", hexadecimal(address.ip()), address.port());
    let is_listed = |socket: &dyn Socket| match kind {
        _ if socket.class().kind != kind => false,
        libc::SOCK_STREAM => socket.state() != State::Closed,
        _ => address(Some(socket.local_name())).port() != 0,
    };
    let mut text = format!(
        "  sl  {titles} st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode{more_titles}\n"
    );
    let sockets = sockets(kernel, family);
    for (slot, (inode, socket)) in sockets.iter().filter(|(_, socket)| is_listed(&***socket)).enumerate() {
        text += &format!(
            "{slot:4}: {} {} {:02X} {:08X}:{:08X} 00:00000000 00000000 {:5}        0 {inode} {rest}\n",
            column(address(Some(socket.local_name()))),
            column(address(socket.peer_name())),
            socket.state() as u8,
            socket.unsent(),
            socket.unread(),
            socket.common().owner,
        );
    }
    text
}

/// As `unix_seq_show` in Linux's `net/unix/af_unix.c`.
fn unix(kernel: &Kernel) -> String {
    let mut text = "Num       RefCount Protocol Flags    Type St Inode Path\n".to_owned();
    for (inode, socket) in sockets(kernel, libc::AF_UNIX) {
        let flags = if socket.state() == State::Listening { __SO_ACCEPTCON } else { 0 };
        let state = if socket.state() == State::Established { SS_CONNECTED } else { SS_UNCONNECTED };
        let kind = socket.class().kind;
        let path = match socket.local_name() {
            SocketName::Unix(name) if !name.is_empty() => {
                format!(" {}", String::from_utf8_lossy(&name).replace('\0', "@"))
            }
            _ => String::new(),
        };
        text += &format!(
            "0000000000000000: 00000002 00000000 {flags:08X} {kind:04X} {state:02X} {inode:5}{path}\n"
        );
    }
    text
}

fn devices(kernel: &Kernel) -> String {
    const COUNTERS: usize = 16;
    let mut text = concat!(
        "Inter-|   Receive                                                |  Transmit\n",
        " face |bytes    packets errs drop fifo frame compressed multicast",
        "|bytes    packets errs drop fifo colls carrier compressed\n",
    )
    .to_owned();
    for interface in Interface::all(&kernel.hosts) {
        text += &format!("{:>6}:{}\n", interface.name, "       0".repeat(COUNTERS));
    }
    text
}

/// There is no default route, because only the machines of the run can be reached.
fn routes(kernel: &Kernel) -> String {
    let mut text =
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n".to_owned();
    for interface in Interface::all(&kernel.hosts).iter().filter(|it| !it.is_loopback()) {
        let network = hexadecimal((interface.address & Interface::NETMASK).into());
        let mask = hexadecimal(Interface::NETMASK.into());
        text += &format!("{}\t{network}\t00000000\t0001\t0\t0\t0\t{mask}\t0\t0\t0\n", interface.name);
    }
    text
}
