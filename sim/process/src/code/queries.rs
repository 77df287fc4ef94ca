//! Replaces the instructions that describe the processor, such as `CPUID`, on a host that cannot trap them.
//!
//! The replacements stay for good, and their faults identify them. So they need none of the bookkeeping of points.

use std::ops::Range;

use nix::libc;

use super::files;
use crate::arch::machine::can_hide_rdrand;
use crate::kernel::Kernel;
use crate::trace::Tracee;

impl Kernel {
    /// Replaces each query in the files that were just mapped at these addresses.
    pub(crate) fn replace_queries(&self, tracee: &Tracee, addresses: Range<u64>) {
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
            for query in binary.queries() {
                if let Some(address) = region.address_of(query.offset).filter(|it| addresses.contains(it)) {
                    // This fails only if the process has died, which its next resumption reports.
                    let _ = tracee.replace_code(address, query.replacement);
                }
            }
        }
    }
}
