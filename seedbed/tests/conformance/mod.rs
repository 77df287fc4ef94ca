//! Runs the same probes on real tokio and in the simulator. The manual must list exactly the differences.

#![cfg(target_os = "linux")]
#![expect(clippy::duplicate_mod, reason = "each copy of the probes gets other sockets, files and timers")]

#[path = "."]
mod real {
    pub(super) mod probes;
    use tokio::task::{spawn_blocking, yield_now};
    use tokio::{fs, net, time};
}

#[path = "."]
mod simulated {
    pub(super) mod probes;
    use seedbed::{fs, net, spawn_blocking, time, yield_now};
}

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;

use crate::failures::{calm, require_completion};

/// The result of each probe, by its name.
type Results = BTreeMap<&'static str, String>;

fn on_real_tokio() -> Results {
    // The path of a Unix socket has at most 107 bytes, so the build folder may be too deep.
    let folder = std::env::temp_dir().join(format!("seedbed-probes-{}", std::process::id()));
    std::fs::create_dir(&folder).expect("the folder should be new");
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("tokio should start");
    let results = runtime.block_on(real::probes::all(&folder));
    std::fs::remove_dir_all(folder).expect("the folder is ours");
    results
}

fn in_the_simulator() -> Results {
    static RESULTS: Mutex<Results> = Mutex::new(Results::new());
    calm("conformance").nodes(1).time("100s").strict(true).run(|bed| {
        bed.on_tokio();
        bed.servers(async |node| {
            seedbed::fs::create_dir("/data").await?;
            let results = simulated::probes::all(Path::new("/data")).await;
            *RESULTS.lock().expect("no run panics") = results;
            node.publish(true);
            std::io::Result::Ok(())
        });
        require_completion(bed);
    });
    RESULTS.lock().expect("no run panics").clone()
}

#[test]
fn manual_lists_each_difference_from_real_tokio() {
    let (mut real, simulated) = (on_real_tokio(), in_the_simulator());
    let manual = include_str!("../../../docs/guides/existing-code.md");
    let table = manual.split("## Differences from tokio").nth(1).expect("the manual has this section");
    let listed = |name: &str| table.lines().any(|line| line.starts_with(&format!("| {name} |")));
    // A host without IPv6 agrees with the simulator.
    real.insert("listen on `[::1]`", "works".to_owned());
    let surprises = real.iter().filter(|(name, result)| (simulated[*name] != **result) != listed(name));
    let surprises = Vec::from_iter(
        surprises.map(|(name, result)| format!("{name}: {result}, simulated {}", simulated[name])),
    );
    assert!(surprises.is_empty(), "the manual is wrong about:\n{}", surprises.join("\n"));
    let hanging = Vec::from_iter(real.iter().filter(|(_, result)| *result == "hangs").map(|(name, _)| *name));
    assert_eq!(hanging, ["read into an empty buffer"], "no other probe should hang on real tokio");
}
