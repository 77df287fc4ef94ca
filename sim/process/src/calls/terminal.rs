//! The requests of ioctl_tty(2). The only terminal is the standard output of a command that [asks for one](crate::Command).
//!
//! It passes all bytes unchanged, and it controls no process.

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::Variadic;
use super::{Call, Reply};
use crate::descriptor::Object;

/// `struct termios` of `include/uapi/asm-generic/termbits.h`. The C library's is longer.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Settings {
    input_modes: u32,
    output_modes: u32,
    control_modes: u32,
    local_modes: u32,
    discipline: u8,
    control_characters: [u8; 19],
}

#[derive(Clone, Copy)]
pub(super) enum TerminalRequest {
    Settings,
    SettingsWithSpeeds,
    Size,
    Change,
    /// Only a controlling terminal, or the master of a pseudoterminal, answers it.
    Control,
}

impl TerminalRequest {
    pub(super) fn decode(request: u32) -> Option<Self> {
        Some(match request as libc::Ioctl {
            libc::TCGETS => Self::Settings,
            libc::TCGETS2 => Self::SettingsWithSpeeds,
            libc::TIOCGWINSZ => Self::Size,
            libc::TCSETS..=libc::TCSETSF | libc::TCSETS2..=libc::TCSETSF2 | libc::TIOCSWINSZ => Self::Change,
            libc::TIOCGPGRP | libc::TIOCSPGRP | libc::TIOCGPTN => Self::Control,
            _ => return None,
        })
    }
}

impl Call<'_> {
    pub(super) fn ask_terminal(
        &self,
        object: &Object,
        request: TerminalRequest,
        argument: Variadic,
    ) -> Reply {
        if !matches!(object, Object::Pipe { end, .. } if end.pipe.is_terminal.get()) {
            return Err(Errno::ENOTTY.into());
        }
        match request {
            TerminalRequest::Settings => self.put(argument.pointer(), Settings::zeroed()),
            TerminalRequest::SettingsWithSpeeds => self.put_zeros(argument.pointer::<libc::termios2>()),
            // Zeros mean an unknown size, as on a new pseudoterminal.
            TerminalRequest::Size => self.put_zeros(argument.pointer::<libc::winsize>()),
            TerminalRequest::Change => Ok(0),
            TerminalRequest::Control => Err(Errno::ENOTTY.into()),
        }
    }
}
