//! The files that describe the whole machine.

use super::{CGROUP_FOLDER, KernelFile};
use crate::abi::SECOND;
use crate::arch::machine;
use crate::clock::TICK_NANOS;
use crate::files::device;
use crate::inotify::QUEUED_EVENTS_MAX;
use crate::kernel::{Kernel, RELEASE};
use crate::limits::THREADS_MAX;
use crate::resources::DESCRIPTORS_MAX;
use crate::socket::{EPHEMERAL_PORTS, SOMAXCONN};

const CORES: &str = "/sys/devices/system/cpu";

/// Files of one line, with the defaults of Linux 6.1 or those of a container.
const CONSTANTS: &[(&str, &str)] = &[
    ("/proc/cmdline", "root=/dev/sda1"),
    (
        "/proc/diskstats",
        "   8       1 sda1 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n   8       2 sda2 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0",
    ),
    ("/proc/filesystems", "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\nnodev\tcgroup2\n\text4"),
    (
        "/proc/partitions",
        "major minor  #blocks  name\n\n   8        1   67108864 sda1\n   8        2   67108864 sda2",
    ),
    ("/proc/swaps", "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority"),
    ("/proc/vmstat", "pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0"),
    ("/proc/sys/fs/aio-max-nr", "65536"),
    ("/proc/sys/fs/file-max", "9223372036854775807"),
    ("/proc/sys/fs/inotify/max_user_instances", "8192"),
    ("/proc/sys/fs/inotify/max_user_watches", "1048576"),
    ("/proc/sys/fs/pipe-max-size", "1048576"),
    ("/proc/sys/kernel/cap_last_cap", "40"),
    ("/proc/sys/kernel/core_pattern", "core"),
    ("/proc/sys/kernel/ngroups_max", "65536"),
    ("/proc/sys/kernel/osrelease", RELEASE),
    ("/proc/sys/kernel/ostype", "Linux"),
    ("/proc/sys/kernel/pid_max", "4194304"),
    ("/proc/sys/net/core/rmem_max", "212992"),
    ("/proc/sys/net/core/wmem_max", "212992"),
    ("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0"),
    ("/proc/sys/net/ipv4/tcp_keepalive_intvl", "75"),
    ("/proc/sys/net/ipv4/tcp_keepalive_probes", "9"),
    ("/proc/sys/net/ipv4/tcp_keepalive_time", "7200"),
    ("/proc/sys/net/ipv6/bindv6only", "0"),
    ("/proc/sys/vm/max_map_count", "65530"),
    ("/proc/sys/vm/overcommit_memory", "0"),
    ("/proc/sys/vm/swappiness", "60"),
    ("/sys/class/net/eth0/mtu", "1500"),
    ("/sys/class/net/lo/mtu", "65536"),
    ("/sys/devices/system/node/online", "0"),
    ("/sys/kernel/mm/transparent_hugepage/enabled", "always madvise [never]"),
];

type Line = fn(&Kernel) -> String;

/// Each text lacks its last newline.
const FILES: &[(&str, Line)] = &[
    ("/proc/cpuinfo", processors),
    ("/proc/loadavg", |kernel| {
        format!("0.00 0.00 0.00 1/{} {}", kernel.threads.borrow().len(), kernel.last_id.get())
    }),
    ("/proc/meminfo", memory),
    ("/proc/stat", statistics),
    ("/proc/uptime", |kernel| {
        format!("{0}.{1:02} {0}.{1:02}", kernel.now() / SECOND, kernel.now() / TICK_NANOS % 100)
    }),
    ("/proc/version", |_| format!("Linux version {RELEASE} #1")),
    ("/proc/sys/fs/inotify/max_queued_events", |_| QUEUED_EVENTS_MAX.to_string()),
    ("/proc/sys/fs/nr_open", |_| DESCRIPTORS_MAX.to_string()),
    ("/proc/sys/kernel/hostname", |kernel| kernel.hosts.own_name()),
    ("/proc/sys/kernel/random/boot_id", |kernel| uuid(kernel.boot_id)),
    ("/proc/sys/kernel/random/uuid", |kernel| uuid(kernel.random.bytes())),
    ("/proc/sys/kernel/threads-max", |_| THREADS_MAX.to_string()),
    ("/proc/sys/net/core/somaxconn", |_| SOMAXCONN.to_string()),
    ("/proc/sys/net/ipv4/ip_local_port_range", |_| {
        format!("{}\t{}", EPHEMERAL_PORTS.start, EPHEMERAL_PORTS.end - 1)
    }),
    ("/sys/devices/system/cpu/online", core_range),
    ("/sys/devices/system/cpu/possible", core_range),
    ("/sys/devices/system/cpu/present", core_range),
];

/// Passes each file to `add`, with its path.
pub(super) fn add_files(kernel: &Kernel, add: &mut impl FnMut(&str, &dyn Fn() -> KernelFile)) {
    for &(path, text) in CONSTANTS {
        add(path, &|| KernelFile::of_text(move |_| format!("{text}\n")));
    }
    for &(path, render) in FILES {
        add(path, &|| KernelFile::of_text(move |kernel| render(kernel) + "\n"));
    }
    for core in 0..kernel.cores.get() {
        for (name, value) in [("core_id", core), ("thread_siblings_list", core), ("physical_package_id", 0)] {
            add(&format!("{CORES}/cpu{core}/topology/{name}"), &|| {
                KernelFile::of_text(move |_| format!("{value}\n"))
            });
        }
    }
}

pub(super) fn core_range(kernel: &Kernel) -> String {
    match kernel.cores.get() {
        1 => "0".to_owned(),
        cores => format!("0-{}", cores - 1),
    }
}

/// A random one, of version 4 (RFC 9562, section 5.4).
fn uuid(bytes: [u8; 16]) -> String {
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    format!("{}-{}-4{}-8{}-{}", &digits[..8], &digits[8..12], &digits[13..16], &digits[17..20], &digits[20..])
}

fn processors(kernel: &Kernel) -> String {
    let cores = kernel.cores.get();
    Vec::from_iter((0..cores).map(|core| machine::core_description(core, cores))).join("\n")
}

/// Half of the memory is always free. The real use differs between hosts.
fn memory(kernel: &Kernel) -> String {
    let total = kernel.memory_bytes.get() >> 10;
    let sizes = [
        ("MemTotal", total),
        ("MemFree", total / 2),
        ("MemAvailable", total / 2),
        ("CommitLimit", total / 2),
    ];
    let unused =
        ["Buffers", "Cached", "Active", "Inactive", "SwapTotal", "SwapFree", "Dirty", "Shmem", "Slab"];
    let all = sizes.into_iter().chain(unused.map(|name| (name, 0))).chain([("Hugepagesize", 2048)]);
    Vec::from_iter(all.map(|(name, size)| format!("{:<16}{size:>8} kB", format!("{name}:")))).join("\n")
}

/// The cores are always idle, because computing takes no time.
fn statistics(kernel: &Kernel) -> String {
    let idle = kernel.now() / TICK_NANOS;
    let cores = kernel.cores.get();
    let mut text = format!("cpu  0 0 0 {} 0 0 0 0 0 0\n", idle * u64::from(cores));
    for core in 0..cores {
        text += &format!("cpu{core} 0 0 0 {idle} 0 0 0 0 0 0\n");
    }
    let booted = (kernel.wall() - kernel.now()) / SECOND;
    let forks = kernel.last_id.get();
    text + &format!(
        "intr 0\nctxt 0\nbtime {booted}\nprocesses {forks}\nprocs_running 1\nprocs_blocked 0\nsoftirq 0"
    )
}

struct Mount {
    source: &'static str,
    folder: String,
    kind: &'static str,
    device: u64,
    access: &'static str,
}

fn all_mounts(kernel: &Kernel) -> Vec<Mount> {
    let mount = |source, folder: &str, kind, device, is_read_only| Mount {
        source,
        folder: folder.to_owned(),
        kind,
        device,
        access: if is_read_only { "ro" } else { "rw" },
    };
    let mut mounts = vec![mount("/dev/sda1", "/", "ext4", device::DISK, kernel.files.is_root_read_only)];
    for (kind, folder) in [("proc", "/proc"), ("sysfs", "/sys"), ("tmpfs", "/dev")] {
        mounts.push(mount(kind, folder, kind, device::KERNEL, false));
    }
    if kernel.container.is_some() {
        mounts.push(mount("cgroup", CGROUP_FOLDER, "cgroup2", device::KERNEL, true));
    }
    for point in &kernel.files.mounts {
        let (source, kind) = if point.is_on_disk() { ("/dev/sda2", "ext4") } else { ("tmpfs", "tmpfs") };
        mounts.push(mount(source, &point.path.to_string_lossy(), kind, point.device(), point.is_read_only));
    }
    mounts
}

pub(super) fn mounts(kernel: &Kernel) -> String {
    let line = |Mount { source, folder, kind, access, .. }| {
        format!("{source} {folder} {kind} {access},noatime 0 0\n")
    };
    all_mounts(kernel).into_iter().map(line).collect()
}

pub(super) fn mount_details(kernel: &Kernel) -> String {
    let line = |(id, Mount { source, folder, kind, device, access })| {
        format!("{id} 1 {}:{} / {folder} {access},noatime - {kind} {source} rw\n", device >> 8, device & 0xff)
    };
    (1..).zip(all_mounts(kernel)).map(line).collect()
}
