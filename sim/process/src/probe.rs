//! Tiny programs of our own, which examine the host.
//!
//! The *probe* prints what it sees of the fixed machine: addresses, clocks and the processor.

use std::io;
use std::rc::Rc;

use nix::errno::Errno;

use crate::arch::stubs::{CALL, PROBE_CODE, PROBE_DIGEST};
use crate::arch::{decoding, machine};
use crate::calls::FILTER;
use crate::credentials::{Ids, USER_ID};
use crate::trace::{ElfFile, FIRST_READ_NANOS, Image, SharedPage, Stop, Tracee};

/// The probe and the vDSO take fewer steps.
const STEPS_MAX: usize = 200;

/// Supervises a tiny program of our own, up to its first call.
///
/// # Errors
/// The kernel's refusal. An error of the kind `Unsupported` without a number names a flaw of the host, and its remedy.
pub fn check_tracing() -> io::Result<()> {
    match with_program(&CALL, |tracee, _| tracee.run(0))? {
        Stop::Fault(_) => Err(io::Error::other("a supervised program did not stop at its system call")),
        _ => Ok(()),
    }
}

/// Starts a tiny program of our own, stopped before its first instruction.
pub(crate) fn with_program<T>(
    code: &[u8],
    work: impl FnOnce(&Tracee, &SharedPage) -> nix::Result<T>,
) -> io::Result<T> {
    let program = &ElfFile::of_code(code)?;
    let ids = Ids::all(USER_ID);
    let image = Image {
        program,
        loader: None,
        path: "probe".as_ref(),
        prefix: &[],
        variable: None,
        random: [0; 16],
        user: ids,
        group: ids,
    };
    let page = Rc::new(SharedPage::new()?);
    let tracee = Tracee::spawn(&image, |_| {}, &FILTER, Rc::clone(&page))?;
    let result = work(&tracee, &page);
    tracee.kill_process();
    tracee.reap();
    Ok(result?)
}

/// Whether the probe gives its pinned digest, both at full speed and in single steps. Otherwise runs on this host
/// differ from those on others.
pub fn has_pinned_digest() -> bool {
    [false, true].into_iter().all(|is_stepped| probe_digest(is_stepped).is_ok_and(|it| it == PROBE_DIGEST))
}

fn probe_digest(is_stepped: bool) -> io::Result<u64> {
    with_program(&PROBE_CODE, |tracee, page| {
        page.set_clocks(0, 0, FIRST_READ_NANOS);
        if !machine::can_hide_rdrand() {
            let start = tracee.instruction_address()?;
            for (at, replacement) in decoding::queries(&PROBE_CODE, |_| 0..PROBE_CODE.len()) {
                tracee.replace_code(start + at as u64, replacement)?;
            }
        }
        for _ in 0..STEPS_MAX {
            match if is_stepped { tracee.run_instruction()? } else { Some(tracee.run(0)?) } {
                None | Some(Stop::Watchdog(_)) => {}
                Some(Stop::Call { arguments: [_, output, len, ..], .. }) => {
                    return Ok(hash(&tracee.read(output, len as usize)?));
                }
                Some(_) => break,
            }
        }
        Err(Errno::EFAULT)
    })
}

/// FNV-1a of 64 bits.
fn hash(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}
