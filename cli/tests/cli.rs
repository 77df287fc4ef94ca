//! The command, as a user runs it.

#[cfg(unix)]
mod browser;
mod command;
mod histories;
mod hunt;
mod losses;
mod new;
#[cfg(unix)]
mod pages;
mod pipeline;
#[cfg(target_os = "linux")]
mod real;
#[cfg(unix)]
mod shards;
mod storage;
mod views;
