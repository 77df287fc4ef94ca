//! The command, as a user runs it.

#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod binaries;
#[cfg(unix)]
mod browser;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod bundles;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod calls;
mod command;
mod compare;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod disk;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod endless;
mod fuzz;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod guests;
mod histories;
mod hunt;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "images"))]
mod images;
mod include;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod interrupt;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod known;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod labs;
#[cfg(feature = "sql")]
mod lessons;
mod losses;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod maelstrom;
mod nesting;
mod new;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod own_systems;
#[cfg(unix)]
mod pages;
mod pipeline;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod postgres;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod races;
#[cfg(target_os = "linux")]
mod real;
mod refresh;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod regressions;
#[cfg(unix)]
mod shards;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod shelf;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod snapshots;
#[cfg(feature = "sql")]
mod sql;
mod storage;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod stories;
#[cfg(unix)]
mod submit;
mod terminal;
#[cfg(target_os = "linux")]
mod tools;
#[cfg(all(target_os = "linux", target_arch = "x86_64", feature = "commands"))]
mod vacuity;
mod verdicts;
mod views;
