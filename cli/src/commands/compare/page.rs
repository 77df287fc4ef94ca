//! The page of a comparison. Each cell has one colour throughout.

use testbed::compare::{Difference, Estimate, FIGURES};
use testbed::show::planted;
use testbed::view::page::{Chapter, Mark, Plot, Series, Tone};

use super::{Comparison, estimate, label, run_line};
use crate::args::CompareArgs;
use crate::text::{as_called, count, counted, span};

/// Evenly spaced on the plot, so that the tail gets room.
const PERCENTILES: [f64; 13] =
    [0.0, 50.0, 80.0, 90.0, 95.0, 98.0, 99.0, 99.5, 99.8, 99.9, 99.95, 99.98, 99.99];

pub(super) fn chapter(args: &CompareArgs, comparison: &Comparison) -> Chapter {
    let Comparison { cells, outcomes, interrupted, took, .. } = comparison;
    let (tone, verdict) = match outcomes.iter().flatten().filter(|outcome| outcome.wrong.is_some()).count() {
        0 if *interrupted => (Tone::Open, "Interrupted".to_owned()),
        0 => (Tone::Good, "Ok".to_owned()),
        wrong => (Tone::Bad, format!("{} went wrong", counted(wrong as u64, "run"))),
    };
    let varied: Vec<&str> = args.vary.iter().map(|axis| axis.path.as_str()).collect();
    let mut chapter =
        Chapter::new(format!("{} by {}", cells[0].scenario.name(), varied.join(" and ")), tone, verdict);
    chapter.reproduce = as_called();
    chapter.facts = vec![
        ("Cells", count(cells.len() as u64)),
        ("Seeds", count(outcomes[0].len() as u64)),
        ("Took", span(*took)),
    ];
    chapter.facts.extend(planted(args.changes.bug));
    let wrong = cells.iter().zip(outcomes).filter_map(|(cell, outcomes)| {
        outcomes
            .iter()
            .find_map(|first| Some([cell.name(), first.wrong.clone()?, run_line(args, cell, first.seed)]))
    });
    chapter.table("Findings", ["Cell", "First finding", "Reproduce"], wrong);

    let means = figures(comparison, 0, |figure, cell| estimate(figure, &outcomes[cell]));
    chapter.plots("Measures", "The mean over the seeds, with its 95 % confidence interval.", means);
    chapter.plots(
        &format!("Paired differences from {}", cells[0].name()),
        "Both cells meet the same faults in each seed. A hollow dot means that the interval includes 0.",
        figures(comparison, 1, |figure, cell| Difference::of(figure, &outcomes[cell], &outcomes[0]).paired),
    );
    chapter.plots("Latency", "All answered operations of all seeds.", vec![latency(comparison)]);
    let about = "A cluster is unavailable in an interval if a client waits at its start and none gets an answer in it.";
    chapter.plots("Availability over time", about, availability(comparison));
    chapter
}

/// A plot for each figure that some cell has, with the cells from `first` on.
fn figures(comparison: &Comparison, first: usize, of: impl Fn(usize, usize) -> Estimate) -> Vec<Plot> {
    let plot = |figure: usize| {
        let mark = |cell: usize| {
            let Estimate { mean, half_width } = of(figure, cell);
            Mark { name: comparison.cells[cell].name(), colour: cell, value: mean, error: half_width }
        };
        let marks: Vec<Mark> =
            (first..comparison.cells.len()).map(mark).filter(|mark| mark.value.is_finite()).collect();
        (!marks.is_empty()).then(|| Plot::Marks { title: label(&FIGURES[figure]), marks })
    };
    (0..FIGURES.len()).filter_map(plot).collect()
}

fn latency(Comparison { cells, curves, .. }: &Comparison) -> Plot {
    let series = |cell: usize| Series {
        name: cells[cell].name(),
        colour: cell,
        values: PERCENTILES.map(|at| curves[cell].latency(at)).into(),
    };
    Plot::Lines {
        title: "latency, ms".to_owned(),
        across: "percentile".to_owned(),
        points: PERCENTILES.map(|at| at.to_string()).into(),
        logarithmic: true,
        series: (0..cells.len()).map(series).collect(),
    }
}

fn availability(Comparison { cells, curves, .. }: &Comparison) -> Vec<Plot> {
    let plot = |cell: usize| {
        let (points, values) = curves[cell]
            .availability()
            .map(|(from, share)| (format!("{:.1}", from.as_secs_f64()), share))
            .unzip();
        Plot::Lines {
            title: format!("{}: seeds available, %", cells[cell].name()),
            across: "seconds".to_owned(),
            points,
            logarithmic: false,
            series: vec![Series { name: cells[cell].name(), colour: cell, values }],
        }
    };
    (0..cells.len()).map(plot).collect()
}
