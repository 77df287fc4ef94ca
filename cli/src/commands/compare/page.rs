//! The page of a comparison. It leads with the conclusion. Each variant has one colour throughout.

use testbed::compare::{Estimate, Variants};
use testbed::metrics::{METRICS, Metric};
use testbed::show::planted;
use testbed::view::page::{Chapter, Curve, Mark, Plot, Series, Tone};

use super::Comparison;
use super::summary::{difference_text, mean_text};
use crate::text::{as_called, count, counted, span};

/// Evenly spaced on the plot, so that the tail gets room.
const PERCENTILES: [f64; 13] =
    [0.0, 50.0, 80.0, 90.0, 95.0, 98.0, 99.0, 99.5, 99.8, 99.9, 99.95, 99.98, 99.99];
/// The most metrics that get a plot. The table has all.
const PLOTS_MAX: usize = 6;

pub(super) fn chapter(comparison: &Comparison<'_>) -> Chapter {
    let Comparison { args, experiment, variants, interrupted, took, .. } = comparison;
    let (tone, verdict) = match variants.outcomes.iter().flatten().filter(|it| it.wrong.is_some()).count() {
        0 if *interrupted => (Tone::Open, "Interrupted".to_owned()),
        0 => (Tone::Good, "Ok".to_owned()),
        wrong => (Tone::Bad, format!("{} went wrong", counted(wrong as u64, "run"))),
    };
    let varied = Vec::from_iter(experiment.axes.iter().map(|axis| axis.path.as_str())).join(" and ");
    let varied = if varied.is_empty() { "row" } else { &varied };
    let mut chapter = Chapter::new(format!("{} by {varied}", comparison.name()), tone, verdict);
    chapter.reason = comparison.conclusion().sentence;
    chapter.reproduce = as_called();
    chapter.facts = vec![
        ("Variants", count(variants.names.len() as u64)),
        ("Seeds", count(variants.outcomes[0].len() as u64)),
        ("Took", span(*took)),
    ];
    chapter.facts.extend(planted(args.changes.bug));
    chapter.facts.extend(comparison.memory_note().map(|note| ("Memory", note)));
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
        "The service time of all answered operations, with the warm-up.",
        vec![latency(comparison)],
    );
    let about = "A cluster is unavailable in an interval if a client waits at its start and none gets an answer in it.";
    chapter.plots("Availability over time", about, vec![availability(comparison)]);
    chapter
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

fn availability(comparison: &Comparison<'_>) -> Plot {
    let longest = comparison.curves.iter().max_by_key(|curves| curves.availability().count());
    let starts = longest.into_iter().flat_map(|curves| curves.availability()).map(|(from, _)| from);
    Plot::Lines {
        title: "seeds available, %".to_owned(),
        across: "seconds".to_owned(),
        points: starts.map(|from| format!("{:.1}", from.as_secs_f64())).collect(),
        logarithmic: false,
        series: series(comparison, |variant| {
            comparison.curves[variant].availability().map(|(_, it)| it).collect()
        }),
    }
}
