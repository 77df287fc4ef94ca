//! Sets `cfg(supervises)` where this crate can run commands.

use std::env;

fn main() {
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|given| given == value);
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(supervises)");
    if is("CARGO_FEATURE_COMMANDS", "1")
        && is("CARGO_CFG_TARGET_OS", "linux")
        && (is("CARGO_CFG_TARGET_ARCH", "x86_64") || is("CARGO_CFG_TARGET_ARCH", "aarch64"))
    {
        println!("cargo::rustc-cfg=supervises");
    }
}
