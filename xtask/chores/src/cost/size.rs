//! The code size of each crate: the text sections of the object files in its rlib.
//!
//! Generic code counts in each crate that instantiates it. Code that the linker discards counts too, because it
//! takes time to compile. With link-time optimisation, an rlib holds only bitcode, and its size reads as zero.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Command;

use crate::process::output;
use crate::release;

/// Builds the release binary, and prints the bytes of code in each workspace crate that it links.
pub(super) fn report(root: &Path) -> io::Result<()> {
    let mut sizes = BTreeMap::new();
    for (name, rlib) in release::libraries(root)? {
        // `size` is part of GNU binutils.
        let sections = output(Command::new("size").args(["--format=sysv", "--radix=10"]).arg(rlib))?;
        sizes.insert(name, text_bytes(&sections));
    }
    for (name, bytes) in &sizes {
        println!("{name:<18} {bytes:>14} bytes of code");
    }
    println!("{:<18} {:>14} bytes of code", "all crates", sizes.values().sum::<u64>());
    Ok(())
}

/// Sums the text sections in the output of `size`. Each function has its own section, `.text.NAME`.
fn text_bytes(sections: &str) -> u64 {
    let bytes = |line: &str| {
        let mut fields = line.split_whitespace();
        let (name, bytes) = (fields.next()?, fields.next()?.parse::<u64>().ok()?);
        (name == ".text" || name.starts_with(".text.")).then_some(bytes)
    };
    sections.lines().filter_map(bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_size_counts_only_text_sections() {
        let sections = "\
lib.rmeta   (ex libsim.rlib):
section    size   addr
.rmeta     9000      0
Total      9000

sim.rcgu.o   (ex libsim.rlib):
section                  size   addr
.text                       4      0
.text._ZN3sim4next        300      0
.text.unlikely._ZN3sim     20      0
.rodata._ZN3sim4next      500      0
.eh_frame                  70      0
Total                     894
";
        assert_eq!(text_bytes(sections), 324);
    }
}
