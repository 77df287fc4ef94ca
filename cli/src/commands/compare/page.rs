//! The page of a comparison. It leads with the conclusion. Each variant has one colour throughout.

use std::time::Duration;

use testbed::Time;
use testbed::compare::{Estimate, FaultCost, Interval, Variants};
use testbed::metrics::{METRICS, Metric};
use testbed::show::planted;
use testbed::view::page::{Chapter, Curve, Mark, Plot, Series, Tone};

use super::Comparison;
use super::summary::{difference_text, mean_text};
use crate::exit::Exit;
use crate::text::{as_called, count, counted, span};

/// Evenly spaced on the plot, so that the tail gets room.
const PERCENTILES: [f64; 13] =
    [0.0, 50.0, 80.0, 90.0, 95.0, 98.0, 99.0, 99.5, 99.8, 99.9, 99.95, 99.98, 99.99];
/// The most metrics that get a plot. The table has all.
const PLOTS_MAX: usize = 6;

pub(super) fn chapter(comparison: &Comparison<'_>) -> Chapter {
    let Comparison { args, experiment, variants, took, .. } = comparison;
    let wrong = variants.outcomes.iter().flatten().filter(|it| it.wrong.is_some()).count();
    let (tone, verdict) = match comparison.exit() {
        Exit::Holds => (Tone::Good, "Ok".to_owned()),
        Exit::Inconclusive => (Tone::Open, "Inconclusive".to_owned()),
        _ if wrong == 0 => (Tone::Open, "Interrupted".to_owned()),
        _ => (Tone::Bad, format!("{} went wrong", counted(wrong as u64, "run"))),
    };
    let varied = Vec::from_iter(experiment.axes.iter().map(|axis| axis.path.as_str())).join(" and ");
    let varied = if varied.is_empty() { "row" } else { &varied };
    let mut chapter = Chapter::new(format!("{} by {varied}", comparison.name()), tone, verdict);
    let conclusion = comparison.conclusion();
    chapter.reason = comparison.claims().sentence;
    chapter.reproduce = as_called();
    chapter.facts = vec![
        ("Variants", count(variants.names.len() as u64)),
        ("Seeds", count(variants.outcomes[0].len() as u64)),
        ("Took", span(*took)),
    ];
    chapter.facts.extend(planted(args.changes.bug));
    chapter.facts.extend(comparison.memory_note().map(|note| ("Memory", note)));
    if !conclusion.leaders.is_empty() {
        chapter.facts.push(("Places", conclusion.leaders.join(" ")));
    }
    let notes = conclusion.notes.into_iter().map(|note| [note.metrics.join(", "), note.text]);
    chapter.table("Notes on the conclusion", ["Metrics", "Note"], notes);
    let wrong = (0..variants.names.len()).filter_map(|variant| {
        let first = variants.outcomes[variant].iter().find(|outcome| outcome.wrong.is_some())?;
        Some([
            variants.names[variant].clone(),
            first.wrong.clone()?,
            comparison.run_line(variant, first.seed),
        ])
    });
    chapter.table("Findings", ["Variant", "First finding", "Reproduce"], wrong);
    let settings = comparison.differing_settings();
    let values = settings.iter().flat_map(|setting| {
        setting.values.iter().map(|(value, names)| [setting.path.clone(), names.join(", "), value.clone()])
    });
    chapter.table("Further settings that differ", ["Setting", "Variants", "Value"], values);

    let plotted = comparison.clear_metrics().into_iter().take(PLOTS_MAX);
    if let Some((numbers, unit)) = experiment.numbers() {
        let across = if unit.is_empty() { varied.to_owned() } else { format!("{varied}, {unit}") };
        chapter.curves.extend(experiment.varies_load().then(|| response_by_throughput(variants)));
        chapter.curves.extend(plotted.map(|metric| {
            let mut points = points(variants, metric, &numbers);
            points.sort_by(|one, other| one.0.total_cmp(&other.0));
            Curve::new(METRICS[metric].label(), &across, points)
        }));
    } else {
        let about = "The mean after the warm-up, with its 95 % confidence interval.";
        chapter.plots("Clear differences", about, plotted.map(|metric| marks(variants, metric)).collect());
    }
    add_over_time(comparison, &mut chapter);
    let costs = variants.ranked().into_iter().flat_map(|variant| {
        let name = &variants.names[variant];
        let line =
            |it: FaultCost| [it.fault, name.clone(), mean_text(it.outage_ms), mean_text(it.recovery_ms)];
        variants.fault_costs(variant).into_iter().map(line)
    });
    let mut costs = Vec::from_iter(costs);
    costs.sort_by(|one, other| one[0].cmp(&other[0]));
    chapter.table("After each strike of a fault", ["Fault", "Variant", "Outage, ms", "Recovery, ms"], costs);
    if let Some(base) = variants.ranked().first() {
        let difference = format!("Clear difference from {}", variants.names[*base]);
        chapter.table(
            "All metrics",
            ["Metric", "Variant", "Mean", &difference],
            all_metrics(variants, *base),
        );
    }
    chapter.plots(
        "Latency",
        "The service time of the answered operations after the warm-up.",
        vec![latency(comparison)],
    );
    chapter
}

/// Adds the first seed over time, and the availability of all seeds.
fn add_over_time(comparison: &Comparison<'_>, chapter: &mut Chapter) {
    let Comparison { variants, over_time, interval, .. } = comparison;
    let ranked = variants.ranked();
    if over_time.is_empty() || ranked.is_empty() {
        return;
    }
    let end = comparison.experiment.specs.iter().map(|spec| spec.until.0).max().unwrap_or(0);
    let starts = (0..=end).step_by(interval.as_nanos() as usize);
    let seconds = Vec::from_iter(starts.map(|nanos| nanos as f64 / 1e9));
    let lines = |title: &str, across: &str, logarithmic, value: &dyn Fn(usize, f64) -> f64| Plot::Lines {
        title: title.to_owned(),
        across: across.to_owned(),
        points: seconds.iter().map(f64::to_string).collect(),
        logarithmic,
        series: series(comparison, |variant| seconds.iter().map(|second| value(variant, *second)).collect()),
    };
    let seed = variants.outcomes[0][0].seed;
    let across = format!("seconds of seed {seed}");
    let of_seed = |title, logarithmic, value: fn(&Interval) -> Option<f64>| {
        lines(title, &across, logarithmic, &|variant, second| {
            let interval = over_time[variant].intervals.iter().find(|it| it.second == second);
            interval.and_then(value).unwrap_or(f64::NAN)
        })
    };
    let plots = vec![
        of_seed("throughput, op/s", false, |it| Some(it.throughput)),
        of_seed("response p50, ms", true, |it| it.response_p50_ms),
        of_seed("response p99, ms", true, |it| it.response_p99_ms),
    ];
    let about = "A dotted line marks a fault. An operation counts when it ends. The warm-up is left out.";
    chapter.plots("Over time", about, plots);
    let availability = lines("seeds without an outage, %", "seconds", false, &|variant, second| {
        variants.availability(variant, Time::ZERO + Duration::from_secs_f64(second))
    });
    let about = "An outage is a time in which clients wait, and none gets an answer.";
    chapter.plots("Availability over time", about, vec![availability]);
    // A fault that waits for a state strikes each variant at another time.
    let mut faults = Vec::from_iter(ranked.iter().flat_map(|variant| over_time[*variant].faults.clone()));
    faults.sort_by(|one, other| one.0.total_cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
    faults.dedup();
    chapter.events = Some((across, faults));
}

/// The lines of the ranked variants, of which `base` is the first.
fn all_metrics(variants: &Variants, base: usize) -> Vec<[String; 4]> {
    let line = |metric: usize, variant: usize| {
        let paired =
            variants.differ(metric, variant, base).then(|| variants.difference(metric, variant, base).paired);
        [
            if variant == base { METRICS[metric].label() } else { String::new() },
            variants.names[variant].clone(),
            mean_text(variants.estimate(metric, variant)),
            paired.map(difference_text).unwrap_or_default(),
        ]
    };
    let known = (0..METRICS.len()).filter(|metric| variants.has(*metric));
    known.flat_map(|metric| variants.ranked().into_iter().map(move |variant| line(metric, variant))).collect()
}

fn marks(variants: &Variants, metric: usize) -> Plot {
    let mark = |variant: usize| {
        let Estimate { mean, half_width } = variants.estimate(metric, variant);
        Mark { name: variants.names[variant].clone(), colour: variant, value: mean, error: half_width }
    };
    let marks = variants.ranked().into_iter().map(mark).filter(|mark| mark.value.is_finite()).collect();
    Plot::Marks { title: METRICS[metric].label(), marks }
}

/// Each ranked variant's position, mean and interval.
fn points(variants: &Variants, metric: usize, positions: &[f64]) -> Vec<(f64, f64, f64)> {
    let point = |variant: usize| {
        let Estimate { mean, half_width } = variants.estimate(metric, variant);
        (positions[variant], mean, half_width)
    };
    variants.ranked().into_iter().map(point).collect()
}

fn response_by_throughput(variants: &Variants) -> Curve {
    let [throughput, response] = ["throughput", "response p99"]
        .map(|name| Metric::index(name).expect("the metric should be in the table"));
    let reached =
        Vec::from_iter((0..variants.names.len()).map(|variant| variants.estimate(throughput, variant).mean));
    Curve::new(METRICS[response].label(), &METRICS[throughput].label(), points(variants, response, &reached))
}

fn series(comparison: &Comparison<'_>, values: impl Fn(usize) -> Vec<f64>) -> Vec<Series> {
    let variants = &comparison.variants;
    let one = |variant: usize| Series {
        name: variants.names[variant].clone(),
        colour: variant,
        values: values(variant),
    };
    variants.ranked().into_iter().map(one).collect()
}

fn latency(comparison: &Comparison<'_>) -> Plot {
    Plot::Lines {
        title: "latency, ms".to_owned(),
        across: "percentile".to_owned(),
        points: PERCENTILES.map(|at| at.to_string()).into(),
        logarithmic: true,
        series: series(comparison, |variant| {
            PERCENTILES.map(|at| comparison.curves[variant].latency(at)).into()
        }),
    }
}
