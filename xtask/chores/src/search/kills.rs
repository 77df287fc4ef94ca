//! `cargo xtask kills`: the kill score, which counts the planted bugs that a short sweep of a general swarm finds.

use std::io;
use std::path::Path;

use super::BugSearchArgs;

pub(crate) fn run(root: &Path, subject: &BugSearchArgs, seeds: u64) -> io::Result<()> {
    let targets = subject.targets(root)?;
    println!("| bug | swarm | found by | seeds | CPU seconds |\n|---|---|---|---|---|");
    let mut killed = 0;
    for target in &targets {
        let most = target.affords(seeds);
        let cells = target.search(&format!("sweep --seeds 0..{most}"))?.map(|searched| {
            killed += usize::from(searched.found);
            let findings =
                searched.document["scenarios"][0]["tally"]["findings"].as_object().into_iter().flatten();
            match findings.filter_map(|(signature, group)| Some((group["first"].as_u64()?, signature))).min()
            {
                Some((seed, signature)) => format!("{signature} | {} | {:.2}", seed + 1, searched.seconds),
                None => format!("– | over {most} | {:.2}", searched.seconds),
            }
        });
        println!(
            "| `{}` | {} | {} |",
            target.bug,
            target.swarm,
            cells.as_deref().unwrap_or("– | not run | –")
        );
    }
    println!("\n{killed} of {} bugs found", targets.len());
    Ok(())
}
