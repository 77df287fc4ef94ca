//! The seccomp filter. It stops a guest at each call that the [table] does not make native.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use nix::libc;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};

use super::row::{Mark, Row, Status};
use super::table;
use crate::arch::layouts::{FILTER_TARGET, number_of};
use crate::trace::LARGE_BYTES;

pub(crate) static FILTER: LazyLock<BpfProgram> =
    LazyLock::new(|| compile().expect("the table's native rows must make a valid filter"));

fn compile() -> Result<BpfProgram, BackendError> {
    let mut native = BTreeMap::new();
    for &call in table::SECTIONS.iter().flat_map(|section| section.calls) {
        let row = table::row(call).expect("each call of a section has a row");
        let rules = rules(row)?;
        // A call without rules always matches.
        let is_native = row.status == Status::Native || !rules.is_empty();
        if is_native && let Some(number) = number_of(call) {
            native.insert(number as i64, rules);
        }
    }
    let filter = SeccompFilter::new(native, SeccompAction::Trace(0), SeccompAction::Allow, FILTER_TARGET)?;
    let mut program = BpfProgram::try_from(filter)?;
    // The library kills a process for a call of 32 bits. The run would lose its machine, so the call fails instead.
    for instruction in &mut program {
        if u32::from(instruction.code) == libc::BPF_RET && instruction.k == libc::SECCOMP_RET_KILL_PROCESS {
            instruction.k = SeccompAction::Errno(libc::ENOSYS as u32).into();
        }
    }
    Ok(program)
}

/// One rule for each flag that makes the call native.
fn rules(row: &Row) -> Result<Vec<SeccompRule>, BackendError> {
    let mut rules = Vec::new();
    for mark in row.marks {
        let Mark::NativeIf { parameter, bits, range, .. } = *mark else { continue };
        let register = row.register_of(parameter) as u8;
        let bits = u64::from(bits as u32);
        let is_set =
            SeccompCondition::new(register, SeccompCmpArgLen::Dword, SeccompCmpOp::MaskedEq(bits), bits)?;
        // A range's length follows its address.
        let len = row.register_of(range) as u8 + 1;
        let is_small = SeccompCondition::new(len, SeccompCmpArgLen::Qword, SeccompCmpOp::Lt, LARGE_BYTES)?;
        rules.push(SeccompRule::new(vec![is_set, is_small])?);
    }
    Ok(rules)
}
