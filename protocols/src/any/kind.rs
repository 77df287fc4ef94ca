//! Turns the entries of the table into values and methods.

use contract::{Effect, Entry, FailureModel, Mark, Replica};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::table::with_table;
use super::wrappers::{AnyMessage, AnyOptions, AnyRecord, AnyReplica, AnyTimer};

/// A protocol that is one of [`AnyReplica`]'s.
pub trait BuiltIn: Replica {
    /// A description in one line.
    const ABOUT: &'static str = "";

    /// Wraps the protocol's options.
    fn any_options(options: Self::Options) -> AnyOptions;
    /// Wraps one of the protocol's effects.
    fn any_effect(effect: Effect<Self>) -> Effect<AnyReplica>;
}

/// A command of scripts that fires a timer.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct TimerCommand {
    /// The command's name.
    pub name: &'static str,
    /// The timer that it fires.
    pub timer: AnyTimer,
    /// The text that the script's output shows when the timer fires.
    pub output: &'static str,
}

const NO_WIRE_FORMAT: &str = "only the protocols of real servers have a wire format";

/// Like `if`, but the other branch is not compiled, so it may need traits that a protocol lacks.
macro_rules! static_if {
    (true, $then:expr, $otherwise:expr) => {
        $then
    };
    (false, $then:expr, $otherwise:expr) => {
        $otherwise
    };
}

macro_rules! define_kinds {
    ($($module:ident::$name:ident {
        message: $storage:ident,
        about: $about:literal,
        real_servers: $is_real:tt,
        $(script_options: { $($option:literal => $value:literal),* $(,)? },)?
        timers: { $($command:literal => ($timer:expr, $output:literal)),* $(,)? },
        $(log: $log:ident,)?
    })*) => {
        /// Calls a generic function for each built-in protocol, and returns an array of the results.
        ///
        /// ```
        /// use seedbed_protocols::{any::BuiltIn, map_protocols};
        ///
        /// const fn name<R: BuiltIn>() -> &'static str {
        ///     R::NAME
        /// }
        /// const NAMES: &[&str] = &map_protocols!(name);
        /// assert_eq!(NAMES[..2], ["raft", "multi-paxos"]);
        /// ```
        #[macro_export]
        macro_rules! map_protocols {
            ($function:ident) => {
                [$($function::<$crate::$module::$name>()),*]
            };
        }

        /// Names a built-in protocol.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ProtocolKind {
            $(#[doc = $about] $name,)*
        }

        impl ProtocolKind {
            /// All built-in protocols.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The protocol's [`Replica::NAME`].
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => crate::$module::$name::NAME,)*
                }
            }

            /// The protocol's [`Replica::FAILURES`].
            pub const fn failures(self) -> FailureModel {
                match self {
                    $(Self::$name => crate::$module::$name::FAILURES,)*
                }
            }

            /// Whether real servers offer the protocol.
            pub const fn runs_on_real_servers(self) -> bool {
                match self {
                    $(Self::$name => $is_real,)*
                }
            }

            /// The options whose defaults differ in scripts: name and value, as a script would write them.
            pub fn script_options(self) -> &'static [(&'static str, &'static str)] {
                match self {
                    $(Self::$name => &[$($(($option, $value)),*)?],)*
                }
            }

            /// The commands of scripts that fire the protocol's timers.
            pub fn timer_commands(self) -> &'static [TimerCommand] {
                match self {
                    $(Self::$name => const { &[$({
                        type Timer = <crate::$module::$name as Replica>::Timer;
                        TimerCommand { name: $command, timer: AnyTimer::$name($timer), output: $output }
                    }),*] },)*
                }
            }

            /// Decodes the protocol's options, without checking them.
            ///
            /// # Errors
            /// Those of the deserializer.
            pub fn read_options<'de, D: Deserializer<'de>>(self, from: D) -> Result<AnyOptions, D::Error> {
                match self {
                    $(Self::$name => Deserialize::deserialize(from).map(AnyOptions::$name),)*
                }
            }

            /// Decodes one of the protocol's messages. An encoded message does not name its protocol.
            ///
            /// # Errors
            /// Those of the deserializer, or if real servers do not offer the protocol.
            pub fn read_message<'de, D: Deserializer<'de>>(self, from: D) -> Result<AnyMessage, D::Error> {
                match self {
                    $(Self::$name => static_if!(
                        $is_real,
                        Deserialize::deserialize(from).map(AnyMessage::$name),
                        Err(de::Error::custom(NO_WIRE_FORMAT))
                    ),)*
                }
            }
        }

        impl Serialize for AnyMessage {
            /// Encodes only the wrapped message. Fails if real servers do not offer its protocol.
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                match self {
                    $(Self::$name(_message) => static_if!(
                        $is_real,
                        _message.serialize(to),
                        Err(ser::Error::custom(NO_WIRE_FORMAT))
                    ),)*
                }
            }
        }

        impl AnyReplica {
            /// The mark after which the log starts, and the log's entries. `None` if the protocol shows no log.
            pub fn log(&self) -> Option<(Mark, Vec<&Entry>)> {
                match self {
                    $($(Self::$name(replica) => {
                        let (start, entries) = replica.as_ref().$log();
                        Some((start, entries.collect()))
                    })?)*
                    _ => None,
                }
            }
        }

        $(impl BuiltIn for crate::$module::$name {
            const ABOUT: &'static str = $about;

            fn any_options(options: Self::Options) -> AnyOptions {
                AnyOptions::$name(options)
            }

            #[inline(always)]
            fn any_effect(effect: Effect<Self>) -> Effect<AnyReplica> {
                effect.translate(|message| AnyMessage::$name(message.into()), AnyRecord::$name, AnyTimer::$name)
            }
        })*
    };
}

with_table!(define_kinds);
