//! The simulated world: its network, disks, clocks, tasks and faults.

mod crash_states;
mod disk;
mod disk_faults;
mod disk_model;
mod ext4;
mod keyed;
mod machine;
mod network;
mod old_datagrams;
mod page_cache;
mod process;
mod space;
mod streams;
mod swarm;
mod world;
