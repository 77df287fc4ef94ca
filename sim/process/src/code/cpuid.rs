//! Traps `CPUID` on a host whose processor cannot.
//!
//! These breakpoints stay for good, and their fault identifies them. So they need none of the bookkeeping of points.

use std::ops::Range;

use nix::libc;

use super::files;
use crate::kernel::Kernel;
use crate::trace::{HLT, Tracee, can_hide_rdrand};

impl Kernel {
    /// Plants a breakpoint at each `CPUID` in the files that were just mapped at these addresses.
    pub(crate) fn trap_cpuid(&self, tracee: &Tracee, addresses: Range<u64>) {
        if can_hide_rdrand() {
            return;
        }
        for region in tracee.regions() {
            let is_new = region.addresses.start < addresses.end && addresses.start < region.addresses.end;
            // A breakpoint in shared memory would reach the file.
            if !is_new || !region.allows(libc::PROT_EXEC) || region.is_shared() {
                continue;
            }
            let Some((_, binary)) = files::open(self, &region) else { continue };
            let sites = binary.cpuid_offsets().iter().filter_map(|offset| region.address_of(*offset));
            for address in sites.filter(|address| addresses.contains(address)) {
                // This fails only if the process has died, which its next resumption reports.
                let _ = tracee.replace_code(address, HLT);
            }
        }
    }
}
