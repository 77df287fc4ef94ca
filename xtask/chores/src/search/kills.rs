//! `cargo xtask kills`: the kill score, which counts the planted bugs that a short sweep of a general swarm finds.

use std::io;
use std::path::Path;

use super::Subject;

pub(crate) fn run(root: &Path, subject: &Subject, seeds: u64) -> io::Result<()> {
    let quarries = subject.quarries(root)?;
    println!("| bug | swarm | found by | seeds | CPU seconds |\n|---|---|---|---|---|");
    let mut killed = 0;
    for quarry in &quarries {
        let most = quarry.affords(seeds);
        let cells = quarry.search(&format!("sweep --seeds 0..{most}"))?.map(|searched| {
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
            quarry.bug,
            quarry.swarm,
            cells.as_deref().unwrap_or("– | not run | –")
        );
    }
    println!("\n{killed} of {} bugs found", quarries.len());
    Ok(())
}
