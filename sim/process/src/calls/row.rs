//! The data of a row, and the macro that turns the [table](super::table) into data and code.

use nix::errno::Errno;
use sim::fault::FileCall;

use super::arguments::Argument;
use super::strace::FinishedCall;
use crate::arch::Sysno;

/// The calls under one heading of the table.
pub(super) struct Section {
    #[cfg_attr(not(test), expect(dead_code, reason = "only the manual's page reads it"))]
    pub(super) title: &'static str,
    pub(super) calls: &'static [Sysno],
}

pub(super) struct Row {
    pub(super) parameters: &'static [Parameter],
    pub(super) marks: &'static [Mark],
    pub(super) status: Status,
}

type Format = fn(&[u64], &FinishedCall<'_>) -> Option<String>;

/// A parameter, with the items of its [`Argument`] type.
pub(super) struct Parameter {
    name: &'static str,
    pub(super) registers: usize,
    /// One for each register.
    pub(super) formats: [Format; 2],
}

/// See the [table](super::table).
#[derive(PartialEq, Eq)]
pub(super) enum Status {
    Emulated,
    Native,
    Watched,
    Accepted { reason: &'static str },
    Refused { errno: Errno, reason: &'static str },
}

/// See the [table](super::table).
#[derive(PartialEq, Eq)]
pub(super) enum Mark {
    Disk { effect: FileCall, flag: Option<&'static str> },
    NativeIf { parameter: &'static str, flag: &'static str, bits: i32, range: &'static str },
    Idle,
    ReadsClock,
    Undigested,
}

impl Parameter {
    pub(super) const fn new<A: Argument>(name: &'static str) -> Self {
        Self { name, registers: A::REGISTERS, formats: [A::show, A::show_second] }
    }
}

impl Row {
    /// The index of a parameter's first register.
    pub(super) fn register_of(&self, name: &str) -> usize {
        let index = self.parameters.iter().position(|parameter| parameter.name == name);
        let earlier = &self.parameters[..index.expect("a mark must name a parameter of its row")];
        earlier.iter().map(|parameter| parameter.registers).sum()
    }
}

/// Defines `SECTIONS`, `row`, `announce` and `dispatch`.
macro_rules! table {
    (|$call:ident| $($title:literal {
        $($($name:ident)|+ ($($parameter:ident: $type:ty),*) $([$($mark:tt)+])* => $status:ident $(($($detail:tt)+))?;)+
    })+) => {
        pub(super) const SECTIONS: &[Section] = &[$(Section { title: $title, calls: &[$($(Sysno::$name,)+)+] },)+];

        pub(super) fn row(number: Sysno) -> Option<&'static Row> {
            match number {
                $($($(Sysno::$name)|+ => {
                    const _: () = assert!(6 >= 0 $(+ <$type>::REGISTERS)*, "a row must fit into six registers");
                    const ROW: Row = Row {
                        parameters: &[$(Parameter::new::<$type>(stringify!($parameter))),*],
                        marks: &[$(table!(@mark $($mark)+)),*],
                        status: table!(@status $status $($($detail)+)?),
                    };
                    Some(&ROW)
                })+)+
                _ => None,
            }
        }

        /// Announces the call's effects on the disk.
        #[expect(unused_variables, reason = "a mark uses few of its row's parameters")]
        pub(super) fn announce($call: &Call<'_>, number: Sysno, mut registers: &[u64]) {
            match number {
                $($($(Sysno::$name)|+ => {
                    $(let $parameter = take::<$type>(&mut registers);)*
                    $(table!(@announce $call $($mark)+);)*
                })+)+
                _ => {}
            }
        }

        pub(super) async fn dispatch($call: &Call<'_>, number: Sysno, mut registers: &[u64]) -> Reply {
            match number {
                $($($(Sysno::$name)|+ => {
                    $(let $parameter = take::<$type>(&mut registers);)*
                    table!(@reply $status $($($detail)+)?)
                })+)+
                _ => Err(Exception::Unsupported(None)),
            }
        }
    };

    (@status emulated $reply:expr) => { Status::Emulated };
    (@status watched $reply:expr) => { Status::Watched };
    (@status native) => { Status::Native };
    (@status accepted $reason:expr $(, $check:expr)?) => { Status::Accepted { reason: $reason } };
    (@status refused $errno:ident, $reason:expr) => { Status::Refused { errno: Errno::$errno, reason: $reason } };

    (@reply emulated $reply:expr) => { $reply };
    (@reply watched $reply:expr) => { $reply };
    (@reply native) => { Err(Exception::Native) };
    (@reply accepted $reason:expr) => { Ok(0) };
    (@reply accepted $reason:expr, $check:expr) => { $check.map(|_| 0) };
    (@reply refused $errno:ident, $reason:expr) => { Err(Exception::Refused(Errno::$errno)) };

    (@mark idle) => { Mark::Idle };
    (@mark reads clock) => { Mark::ReadsClock };
    (@mark undigested) => { Mark::Undigested };
    (@mark native if $flags:ident has $flag:ident and $range:ident is small) => {
        Mark::NativeIf {
            parameter: stringify!($flags),
            flag: stringify!($flag),
            bits: libc::$flag,
            range: stringify!($range),
        }
    };
    (@mark announced $effect:ident($target:expr) $(if $flags:ident has $flag:ident)?) => {
        Mark::Disk { effect: FileCall::$effect, flag: table!(@name $($flag)?) }
    };

    (@announce $call:ident announced $effect:ident($target:expr) $(if $flags:ident has $flag:ident)?) => {
        if [$($flags.has(libc::$flag))?].iter().all(|is_set: &bool| *is_set) {
            $call.announce(FileCall::$effect, $target);
        }
    };
    (@announce $call:ident $($other:tt)+) => {};

    (@name) => { None };
    (@name $flag:ident) => { Some(stringify!($flag)) };
}

pub(super) use table;
