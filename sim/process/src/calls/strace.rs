//! Writes a finished call in the style of strace(1): `[pid 2] openat(AT_FDCWD, "log", O_WRONLY|O_CREAT) = 3`.

use bytemuck::Pod;
use nix::errno::Errno;
use nix::libc;

use super::arguments::Array;
use super::row::Row;
use super::{Call, table};
use crate::abi::{Ptr, Span};
use crate::arch::layouts::call_of;

/// strace's default limit for strings.
const STRING_BYTES_MAX: u64 = 32;

/// The name of a call, or its number.
pub(crate) fn name(number: u64) -> String {
    call_of(number).map_or_else(|| format!("syscall_{number:#x}"), |known| known.name().to_owned())
}

impl Call<'_> {
    /// `result` is `None` if the call does not return to us.
    pub(super) fn describe(
        &self,
        number: u64,
        arguments: [u64; 6],
        result: Option<nix::Result<u64>>,
    ) -> String {
        let finished = FinishedCall { call: self, result: result.and_then(Result::ok) };
        let shown = match call_of(number).and_then(table::row) {
            Some(row) => finished.arguments(row, &arguments),
            None => arguments.map(plain).join(", "),
        };
        let result = match result {
            Some(Ok(result)) => plain(result),
            Some(Err(errno)) => format!("-1 {errno:?} ({})", Errno::desc(errno)),
            None => "?".to_owned(),
        };
        format!("[pid {}] {}({shown}) = {result}", self.thread.id, name(number))
    }
}

/// A call after its answer. A method that formats an argument returns `None` if it cannot read it.
pub(super) struct FinishedCall<'a> {
    call: &'a Call<'a>,
    /// `None` unless the call has succeeded.
    pub(super) result: Option<u64>,
}

impl FinishedCall<'_> {
    fn arguments(&self, row: &Row, mut registers: &[u64]) -> String {
        let mut texts = Vec::new();
        for parameter in row.parameters {
            let (own, rest) = registers.split_at(parameter.registers);
            registers = rest;
            for (register, format) in own.iter().zip(parameter.formats) {
                texts.push(format(own, self).unwrap_or_else(|| plain(*register)));
            }
        }
        texts.join(", ")
    }

    /// A dead thread's number may belong to a stranger, so its memory must not be read.
    fn alive(&self) -> Option<&Call<'_>> {
        (!self.call.thread.task.has_ended()).then_some(self.call)
    }

    pub(super) fn load<T: Pod>(&self, pointer: Ptr<T>) -> Option<T> {
        self.alive()?.tracee.load(pointer).ok()
    }

    /// A string as the call has read it.
    pub(super) fn text(&self, start: Ptr<u8>) -> Option<String> {
        let texts = self.call.texts.borrow();
        texts.iter().find(|(address, _)| *address == start.address).map(|(_, text)| format!("{text:?}"))
    }

    pub(super) fn quoted(&self, Span { address, len }: Span) -> Option<String> {
        let bytes = self.alive()?.tracee.read(address, len.min(STRING_BYTES_MAX) as usize).ok()?;
        Some(format!("\"{}\"{}", bytes.escape_ascii(), if len > STRING_BYTES_MAX { "..." } else { "" }))
    }

    pub(super) fn all_quoted(&self, array: Array<Span>) -> Option<String> {
        let parts = self.alive()?.vectors(array).ok()?.into_iter().map(|data| self.quoted(data));
        Some(format!("[{}]", parts.collect::<Option<Vec<_>>>()?.join(", ")))
    }

    pub(super) fn socket_name(&self, address: u64) -> Option<String> {
        let longest = Span { address, len: size_of::<libc::sockaddr_un>() as u64 };
        Some(self.alive()?.name(longest).ok()?.to_string())
    }
}

/// A number in decimal, and an address in hexadecimal.
fn plain(value: u64) -> String {
    match value as i64 {
        small @ -4096..0x40_0000 => small.to_string(),
        _ => format!("{value:#x}"),
    }
}
