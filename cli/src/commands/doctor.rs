//! `seedbed doctor`: whether this machine can run unmodified programs as nodes.

use std::fs;
use std::io::ErrorKind;

use clap::Args;
use serde_json::json;
use testbed::commands::{HostFacts, UNAVAILABLE, examine_host};

use crate::exit::Exit;
use crate::stack;
use crate::term::{OutputStream, Style, Terminal};

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Print a seccomp profile under which Docker or Podman lets Seedbed supervise programs
    #[arg(long)]
    seccomp_profile: bool,
}

const CONTAINER_REMEDY: &str = "\
a seccomp filter is in force, as in a container. Start the container with
  seedbed doctor --seccomp-profile > seedbed.json
  docker run --security-opt seccomp=seedbed.json …";

/// The calls that the profile refuses. Docker's default profile refuses them too (its manual, "Seccomp security profiles").
const REFUSED_CALLS: &str = "\
    acct add_key bpf clock_adjtime clock_settime create_module delete_module finit_module fsconfig fsmount fsopen fspick \
    get_kernel_syms init_module io_uring_enter io_uring_register io_uring_setup ioperm iopl kexec_file_load kexec_load \
    keyctl lookup_dcookie mount mount_setattr move_mount move_pages nfsservctl open_by_handle_at open_tree \
    perf_event_open pivot_root query_module quotactl reboot request_key setns settimeofday swapoff swapon sysfs _sysctl \
    umount2 unshare uselib userfaultfd ustat";

pub(crate) fn run(args: &DoctorArgs, term: &Terminal) -> Exit {
    let out = OutputStream::Stdout;
    if args.seccomp_profile {
        let refused =
            json!({ "names": Vec::from_iter(REFUSED_CALLS.split(' ')), "action": "SCMP_ACT_ERRNO" });
        let architecture = format!("SCMP_ARCH_{}", std::env::consts::ARCH.to_uppercase());
        term.json(&json!({ "defaultAction": "SCMP_ACT_ALLOW", "architectures": [architecture], "syscalls": [refused] }));
        return Exit::Holds;
    }
    if let Some(shortage) = stack::shortage_of_programs() {
        let refusal = term.paint(out, Style::Red, "no");
        term.write(out, &format!("{refusal}: {shortage}\nhelp: {}\n", stack::REMEDY));
        return Exit::BadInput;
    }
    if let Some(why) = UNAVAILABLE {
        term.write(out, &format!("{}: {why}\n", term.paint(out, Style::Red, "no")));
        return Exit::BadInput;
    }
    match examine_host() {
        Ok(host) => {
            let verdict = term.paint(out, Style::Green, "ok");
            term.write_summary(
                out,
                &format!("{verdict}: this machine can supervise programs\n{}", promises(&host)),
            );
            Exit::Holds
        }
        // The flaw of a host comes with its own remedy.
        Err(flaw) if flaw.kind() == ErrorKind::Unsupported && flaw.raw_os_error().is_none() => {
            let refusal = term.paint(out, Style::Red, "no");
            term.write_summary(out, &format!("{refusal}: this machine cannot supervise programs: {flaw}\n"));
            Exit::BadInput
        }
        Err(error) => {
            let refusal = term.paint(out, Style::Red, "no");
            term.write(
                out,
                &format!(
                    "{refusal}: this machine cannot supervise programs: {error}\nhelp: {}\n",
                    remedy(error.kind())
                ),
            );
            Exit::BadInput
        }
    }
}

/// How far runs on this host can equal those on others.
fn promises(host: &HostFacts) -> String {
    let features = match &host.missing_cpu_features[..] {
        [] => "it has all features of the fixed CPU that programs see".to_owned(),
        missing => {
            format!("it lacks {}, so runs may differ from those on other machines", missing.join(", "))
        }
    };
    let trap = match host.hides_rdrand {
        true => "the CPU traps it, so all code sees the fixed CPU",
        false => {
            "breakpoints trap it in programs and libraries. Generated code, such as Java's, sees the real CPU, \
             so its runs may differ from those on other machines."
        }
    };
    let digest = match host.has_pinned_digest {
        true => "a small program gives the same as on other machines",
        false => "a small program gives another one than on other machines, so replays may differ too",
    };
    format!(
        "CPU         {}\nkernel      {}\nfeatures    {features}\nCPUID       {trap}\ndigest      {digest}\n",
        host.cpu_model, host.kernel
    )
}

/// The fields are those of proc_pid_status(5), and the scopes those of Yama's documentation.
fn remedy(error: ErrorKind) -> &'static str {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let is_set = |field: &str| {
        status.lines().any(|line| line.strip_prefix(field).is_some_and(|value| value.trim() != "0"))
    };
    let scope = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    match scope.trim() {
        _ if status.is_empty() => "mount /proc",
        _ if is_set("TracerPid:") => "a debugger or strace traces Seedbed's children; run Seedbed without it",
        "2" => "Yama forbids ptrace; allow it with: sudo sysctl kernel.yama.ptrace_scope=1",
        "3" => "Yama forbids ptrace until the next boot; set kernel.yama.ptrace_scope=1 and reboot",
        _ if is_set("Seccomp:") => CONTAINER_REMEDY,
        _ if error == ErrorKind::OutOfMemory || error == ErrorKind::WouldBlock => {
            "free some memory or processes"
        }
        _ => {
            "Seedbed needs ptrace, seccomp and personality of Linux 4.8 or newer; an emulator or gVisor may lack them"
        }
    }
}
