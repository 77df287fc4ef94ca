//! The conclusion of a comparison: which variants are best in which metric, or which load is too much.

use std::collections::BTreeMap;

use run::RunSpec;
use serde::Serialize;

use super::notes::{self, Note};
use super::variants::Ranking;
use super::wording::{figure, grouped, listed, range};
use super::{Axis, Variants};
use crate::metrics::{METRICS, Metric};

/// A cluster keeps up with a load if it drops less, in percent, beyond what it drops at any load. Faults drop
/// operations at every load, and those in flight at the end count as dropped.
const DROPPED_MAX: f64 = 2.0;
/// A variant that drops more, in percent, does less work than the scenario asks for.
const OVERLOADED: f64 = 10.0;

/// The paths whose values users want to choose between. In a matrix, the other axes are their circumstances.
const SUBJECTS: [&str; 2] = ["cluster.protocol", "cluster.engine"];

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Conclusion {
    /// The warnings, all claims and the notes, as one text.
    pub sentence: String,
    /// For each metric with a clear difference: the variants ahead of all that the best one beats clearly.
    pub best: BTreeMap<&'static str, Vec<String>>,
    /// If the variants are rising loads: the first with which the cluster does not keep up.
    pub overload: Option<String>,
    /// The variants with failed or empty runs. No claim includes them.
    pub unranked: Vec<String>,
    /// The sentences to read first: one for each of `unranked`, and then one about overloaded variants.
    pub warnings: Vec<String>,
    /// Sentences with figures. A matrix has them in its `groups` instead.
    pub claims: Vec<String>,
    /// The claims about one axis of a matrix, for each combination of the other axes.
    pub groups: Vec<Group>,
    /// Sentences on where the leaders were, if the nodes differ.
    pub leaders: Vec<String>,
    /// The remaining differences between the variants that affect the claims.
    pub notes: Vec<Note>,
}

/// The variants of a matrix that differ in only one axis.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Group {
    /// The values of the other axes, as `path=value`.
    pub set: Vec<String>,
    /// As [`Conclusion::best`], with the values of the one axis as names.
    pub best: BTreeMap<&'static str, Vec<String>>,
    /// Sentences with figures.
    pub claims: Vec<String>,
}

impl Group {
    /// The words that introduce its claims.
    pub fn heading(&self) -> String {
        format!("With {}:", listed(&self.set))
    }
}

impl Conclusion {
    /// Adds the leaders, and the notes on each metric that has a winner or is `chosen`. `specs` has one run of each variant.
    #[must_use]
    pub fn with_notes(mut self, variants: &Variants, specs: &[RunSpec], chosen: &[usize]) -> Self {
        let bests = || {
            self.groups.iter().map(|group| &group.best).chain(self.groups.is_empty().then_some(&self.best))
        };
        let matters = |(index, metric): &(usize, &Metric)| {
            chosen.contains(index)
                || bests().any(|best| best.contains_key(metric.name))
                || (self.overload.is_some() && metric.name == "throughput")
        };
        let metrics =
            Vec::from_iter(METRICS.iter().enumerate().filter(matters).map(|(_, metric)| metric.name));
        self.notes = notes::notes(variants, specs, &metrics);
        self.leaders = variants.leader_sentences();
        self.with_sentence()
    }

    fn with_sentence(mut self) -> Self {
        let groups = self.groups.iter().flat_map(|group| [group.heading(), group.claims.join(" ")]);
        let own = self.warnings.iter().chain(&self.claims).cloned();
        self.sentence =
            Vec::from_iter(own.chain(groups).chain(self.notes.iter().map(Note::to_string))).join(" ");
        self
    }
}

impl Variants {
    /// Concludes from the metrics at these indices. `are_loads` says that the variants are rising rates of operations.
    pub fn conclude(&self, metrics: &[usize], are_loads: bool) -> Conclusion {
        let ranked = self.ranked();
        let (unranked, warnings) = (0..self.names.len())
            .filter_map(|variant| Some((self.names[variant].clone(), self.why_unranked(variant)?)))
            .unzip();
        let mut conclusion = Conclusion { unranked, warnings, ..Conclusion::default() };
        if are_loads && !ranked.is_empty() {
            let (overload, claim) = self.saturation(&ranked);
            conclusion.overload = overload;
            conclusion.claims = vec![claim];
            return conclusion.with_sentence();
        }
        let mut metrics =
            Vec::from_iter(metrics.iter().copied().filter(|it| self.why_no_winner(*it).is_none()));
        let mut rankings =
            Vec::from_iter(metrics.iter().filter_map(|it| Some((*it, self.ranking(*it, &ranked)?))));
        let mut trade_offs = Vec::new();
        rankings.retain(|(metric, ranking)| {
            let Some(sentence) = self.trade_off(*metric, ranking) else { return true };
            trade_offs.push(sentence);
            metrics.retain(|other| other != metric);
            false
        });
        for (metric, Ranking { best, unclear, .. }) in &rankings {
            let leading =
                Vec::from_iter(ranked.iter().copied().filter(|it| best.contains(it) || unclear.contains(it)));
            conclusion.best.insert(METRICS[*metric].name, self.names_of(&leading));
        }
        conclusion.warnings.extend(self.overload_warning(&ranked));
        conclusion.claims = match ranked[..] {
            [] => vec!["No variant has a rank.".to_owned()],
            [only] => vec![format!("Only {} has a rank, so there is no winner.", self.names[only])],
            _ if self.outcomes[0].len() < 2 => {
                vec!["One seed cannot tell a difference from noise.".to_owned()]
            }
            _ if rankings.is_empty() && !trade_offs.is_empty() => trade_offs,
            _ => [self.wins(&rankings), trade_offs, self.ties(&metrics, &rankings, &ranked)].concat(),
        };
        conclusion.with_sentence()
    }

    /// Concludes about one axis of a [matrix](super::Cell::matrix), separately for each combination of the others.
    ///
    /// That axis is the protocol if it varies, or else the engine. Otherwise it is the first varied axis but `rate`.
    ///
    /// # Panics
    /// If the variants are not the cells of these axes.
    pub fn conclude_matrix(&self, metrics: &[usize], axes: &[Axis]) -> Conclusion {
        let varied = || axes.iter().enumerate().filter(|(_, axis)| axis.values.len() > 1);
        let named = SUBJECTS.iter().find_map(|path| varied().find(|(_, axis)| axis.path == *path));
        let subject = named.or_else(|| varied().find(|(_, axis)| !axis.is_load())).map_or(0, |(at, _)| at);
        let mut others = axes.to_vec();
        let names = others.remove(subject).values;
        let group = |(cells, set): (Vec<usize>, Vec<String>)| {
            let outcomes = cells.iter().map(|cell| self.outcomes[*cell].clone()).collect();
            let facts = cells.iter().map(|cell| self.facts[*cell].clone()).collect();
            let line =
                Self { needs_answers: self.needs_answers, facts, ..Self::new(names.clone(), outcomes) };
            let Conclusion { best, claims, .. } = line.conclude(metrics, false);
            Group { set, best, claims }
        };
        let groups = Axis::lines(axes, subject).into_iter().zip(Axis::combinations(&others)).map(group);
        Conclusion { claims: Vec::new(), groups: groups.collect(), ..self.conclude(metrics, false) }
            .with_sentence()
    }

    /// The sentence about a variant with [flawed](Self::flawed) runs.
    fn why_unranked(&self, variant: usize) -> Option<String> {
        let flawed = self.flawed(variant);
        let cause = flawed.first()?.wrong.as_deref().unwrap_or("no operation is answered after the warm-up");
        let name = &self.names[variant];
        let runs = self.outcomes[variant].len();
        let is_inconclusive = !self.facts[variant].is_empty() && !self.has_violation(variant);
        let verb = if is_inconclusive { "were inconclusive" } else { "failed" };
        Some(format!("{name} has no rank, because {} of {runs} runs {verb}: {cause}.", flawed.len()))
    }

    pub(super) fn names_of(&self, variants: &[usize]) -> Vec<String> {
        variants.iter().map(|variant| self.names[*variant].clone()).collect()
    }

    /// The names with the verb that agrees, as in `a and b are`.
    fn subject(&self, variants: &[usize], singular: &str, plural: &str) -> String {
        format!(
            "{} {}",
            listed(&self.names_of(variants)),
            if variants.len() == 1 { singular } else { plural }
        )
    }

    fn overload_warning(&self, ranked: &[usize]) -> Option<String> {
        let overloaded =
            Vec::from_iter(ranked.iter().copied().filter(|it| self.mean("dropped", *it) >= OVERLOADED));
        let completed = range(overloaded.iter().map(|variant| 100.0 - self.mean("dropped", *variant)));
        let subject = self.subject(&overloaded, "completes", "complete");
        (!overloaded.is_empty()).then(|| {
            format!(
                "{subject} only {completed} % of the offered operations. The costs are those of that smaller load, \
                 and response times may grow with the length of the run."
            )
        })
    }

    /// The sentence about a metric in which a winner owes its place to the length of the run.
    fn trade_off(&self, metric: usize, Ranking { best, beaten, .. }: &Ranking) -> Option<String> {
        let mut pairs = best.iter().flat_map(|winner| beaten.iter().map(move |loser| (*winner, *loser)));
        let (winner, loser) =
            pairs.find(|(winner, loser)| self.is_worse_when_calm(metric, *winner, *loser))?;
        Some(format!(
            "The run's length decides on {}: {} is ahead with the faults, but {} before them.",
            METRICS[metric].name, self.names[winner], self.names[loser]
        ))
    }

    /// One sentence for each set of winners.
    fn wins(&self, rankings: &[(usize, Ranking)]) -> Vec<String> {
        let win = |metric: usize, Ranking { best, unclear, beaten }: &Ranking| {
            let Metric { name, unit, .. } = METRICS[metric];
            let means = |variants: &[usize]| range(variants.iter().map(|it| self.estimate(metric, *it).mean));
            let figures = format!("{} against {} {unit}", means(best), means(beaten));
            let doubt = match unclear.is_empty() {
                true => String::new(),
                false => format!(
                    "; {} not clearly worse at {}",
                    self.subject(unclear, "is", "are"),
                    means(unclear)
                ),
            };
            format!("{name} ({}{doubt})", figures.trim_end())
        };
        let by_winners = grouped(rankings.iter().map(|(metric, it)| (&it.best, win(*metric, it))));
        let sentence = |(best, wins): (&Vec<usize>, Vec<String>)| {
            format!("{} best in {}.", self.subject(best, "is", "are"), listed(&wins))
        };
        by_winners.into_iter().map(sentence).collect()
    }

    /// The sentences about the metrics without a winner.
    fn ties(&self, metrics: &[usize], rankings: &[(usize, Ranking)], ranked: &[usize]) -> Vec<String> {
        let has_winner = |metric: &usize| rankings.iter().any(|(won, _)| won == metric);
        let is_noisy = |metric: &usize| {
            ranked.iter().any(|one| ranked.iter().any(|other| self.lie_apart(*metric, *one, *other)))
        };
        let (noisy, close): (Vec<usize>, Vec<usize>) =
            metrics.iter().filter(|metric| !has_winner(metric)).partition(|metric| is_noisy(metric));
        let mut sentences = Vec::new();
        if rankings.is_empty() {
            let small = self.small_difference(&close, ranked).unwrap_or_default();
            sentences.push(format!("No variant is clearly better by a tenth{small}."));
        }
        if !noisy.is_empty() {
            let names = Vec::from_iter(noisy.iter().map(|metric| METRICS[*metric].name.to_owned()));
            sentences.push(format!("More seeds are needed to tell who is best in {}.", listed(&names)));
        }
        sentences
    }

    /// Names the first difference that is certain, although it lies below the margin.
    fn small_difference(&self, metrics: &[usize], ranked: &[usize]) -> Option<String> {
        let (base, others) = ranked.split_first()?;
        let certain = |(metric, variant): (usize, usize)| {
            let paired = self.difference(metric, variant, *base).paired;
            let percent = 100.0 * paired.mean.abs() / self.estimate(metric, *base).mean;
            let Metric { name: metric, floor, .. } = METRICS[metric];
            (paired.is_significant() && percent >= 1.0 && paired.mean.abs() > floor).then(|| {
                let name = &self.names[variant];
                let base = &self.names[*base];
                let way = if paired.mean < 0.0 { "below" } else { "above" };
                format!(", but the {metric} of {name} is {percent:.0} % {way} that of {base}")
            })
        };
        metrics.iter().flat_map(|metric| others.iter().map(|variant| (*metric, *variant))).find_map(certain)
    }

    /// The first rate that is too much, and a sentence about it. `rates` is not empty.
    fn saturation(&self, rates: &[usize]) -> (Option<String>, String) {
        let least = rates.iter().map(|rate| self.mean("dropped", *rate)).fold(f64::INFINITY, f64::min);
        let limit = (least + DROPPED_MAX).min(OVERLOADED);
        let Some(first) = rates.iter().position(|rate| self.mean("dropped", *rate) >= limit) else {
            let highest = &self.names[rates[rates.len() - 1]];
            return (None, format!("The cluster keeps up with each rate up to {highest}."));
        };
        let rate = &self.names[rates[first]];
        let p99 = |at: usize| figure(self.mean("response p99", rates[at]));
        let completed = figure(self.mean("throughput", rates[first]));
        let sentence = match first.checked_sub(1) {
            None => format!("Already at a rate of {rate}, the cluster completes only {completed} op/s."),
            Some(last) => format!(
                "The cluster keeps up with a rate of {}, but at {rate} it completes {completed} op/s, and the p99 of the \
                 response time goes from {} to {} ms.",
                self.names[rates[last]],
                p99(last),
                p99(first)
            ),
        };
        (Some(rate.clone()), sentence)
    }
}

#[cfg(test)]
mod tests {
    use contract::Seed;

    use super::*;
    use crate::compare::Outcome;

    const THROUGHPUT: usize = 0;
    const RESPONSE: usize = 1;
    const DROPPED: usize = 3;

    /// Each variant has the given values in every metric, but drops nothing.
    fn variants(values: &[(&str, [f64; 3])]) -> Variants {
        let outcome = |(seed, value)| {
            let mut figures = vec![value; METRICS.len()];
            figures[DROPPED] = 0.0;
            Outcome { seed: Seed(seed), figures, wrong: None }
        };
        let outcomes = values.iter().map(|(_, values)| (0..).zip(*values).map(outcome).collect());
        Variants::new(values.iter().map(|(name, _)| (*name).to_owned()).collect(), outcomes.collect())
    }

    fn dropping(percents: &[(&str, f64)]) -> Variants {
        let mut all = variants(&Vec::from_iter(percents.iter().map(|(name, _)| (*name, [5.0; 3]))));
        for (outcomes, (_, percent)) in all.outcomes.iter_mut().zip(percents) {
            outcomes.iter_mut().for_each(|outcome| outcome.figures[DROPPED] = *percent);
        }
        all
    }

    #[test]
    fn conclusion_names_only_differences_that_are_certain_and_large() {
        let claims = |values| variants(values).conclude(&[THROUGHPUT, RESPONSE], false).claims;
        assert_eq!(
            claims(&[("a", [10.0, 11.0, 12.0]), ("b", [20.0, 21.0, 22.0]), ("c", [10.5, 11.5, 12.5])]),
            [
                "b is best in throughput (21.0 against 11.0 to 11.5 op/s).",
                "a and c are best in response p50 (11.0 to 11.5 against 21.0 ms)."
            ]
        );
        assert_eq!(
            claims(&[("a", [1.0, 9.0, 5.0]), ("b", [20.0, 2.0, 9.0])]),
            [
                "No variant is clearly better by a tenth.",
                "More seeds are needed to tell who is best in throughput and response p50."
            ]
        );
        assert_eq!(
            claims(&[("a", [50.0; 3]), ("b", [51.0; 3])]),
            ["No variant is clearly better by a tenth, but the throughput of b is 2 % above that of a."]
        );
    }

    #[test]
    fn conclusion_names_every_win() {
        let is_ranked = |metric: &usize| *metric != DROPPED && METRICS[*metric].why_unranked().is_none();
        let metrics = Vec::from_iter((0..METRICS.len()).filter(is_ranked));
        let sentence = variants(&[("a", [100.0; 3]), ("b", [200.0; 3])]).conclude(&metrics, false).sentence;
        // A metric without a winner is named too, but has no figures.
        let is_win = |metric: &&usize| sentence.contains(&format!("{} (", METRICS[**metric].name));
        assert_eq!(metrics.iter().find(|metric| !is_win(metric)), None);
    }

    #[test]
    fn time_without_a_leader_has_no_winner() {
        let metric = Metric::index("longest without leader").expect("the metric should be in the table");
        let sentence = variants(&[("a", [100.0; 3]), ("b", [900.0; 3])]).conclude(&[metric], false).sentence;
        assert_eq!(sentence, "No variant is clearly better by a tenth.");
    }

    #[test]
    fn variant_close_to_a_beaten_one_is_not_called_best() {
        let all = variants(&[("a", [100.0; 3]), ("b", [108.0; 3]), ("c", [116.0; 3])]);
        assert_eq!(
            all.conclude(&[RESPONSE], false).sentence,
            "a is best in response p50 (100 against 116 ms; b is not clearly worse at 108)."
        );
    }

    #[test]
    fn noisy_variant_is_not_called_best() {
        let with = |noisy| variants(&[("fast", [1.0; 3]), ("slow", [5.0; 3]), ("noisy", noisy)]);
        assert_eq!(with([2.0, 9.0, 250.0]).conclude(&[RESPONSE], false).best["response p50"], ["fast"]);
        assert_eq!(
            with([1.0, 1.0, 7.0]).conclude(&[RESPONSE], false).sentence,
            "fast is best in response p50 (1.00 against 5.00 ms; noisy is not clearly worse at 3.00)."
        );
    }

    #[test]
    fn tiny_values_have_no_winner() {
        assert_eq!(dropping(&[("a", 0.01), ("b", 0.2)]).conclude(&[DROPPED], false).best, BTreeMap::new());
    }

    #[test]
    fn variant_with_a_failed_or_empty_run_has_no_rank_and_comes_first() {
        let mut all = variants(&[
            ("ok", [5.0; 3]),
            ("failed", [1.0; 3]),
            ("empty", [1.0, 0.0, 1.0]),
            ("slow", [9.0; 3]),
        ]);
        all.outcomes[1][2].wrong = Some("liveness".to_owned());
        assert_eq!(
            all.conclude(&[RESPONSE], false).sentence,
            "failed has no rank, because 1 of 3 runs failed: liveness. \
             empty has no rank, because 1 of 3 runs failed: no operation is answered after the warm-up. \
             ok is best in response p50 (5.00 against 9.00 ms)."
        );
    }

    #[test]
    fn overloaded_variant_gets_a_warning() {
        let warnings = dropping(&[("a", 1.0), ("b", 60.0)]).conclude(&[RESPONSE], false).warnings;
        assert!(matches!(&warnings[..], [it] if it.starts_with("b completes only 40.0 %")), "{warnings:?}");
    }

    #[test]
    fn matrix_names_the_best_engine_on_each_disk() {
        let axis = |path: &str, values: [&str; 2]| Axis {
            path: path.to_owned(),
            values: values.map(str::to_owned).into(),
        };
        let axes = [axis("disk.profile", ["nvme", "hdd"]), axis("cluster.engine", ["lsm", "btree"])];
        let all = variants(&[("1", [1.0; 3]), ("2", [2.0; 3]), ("3", [9.0; 3]), ("4", [7.0; 3])]);
        assert_eq!(
            all.conclude_matrix(&[RESPONSE], &axes).sentence,
            "With disk.profile=nvme: lsm is best in response p50 (1.00 against 2.00 ms). \
             With disk.profile=hdd: btree is best in response p50 (7.00 against 9.00 ms)."
        );
    }

    #[test]
    fn overload_is_the_first_rate_that_drops_more_than_the_faults_do() {
        let overload = |percents| dropping(percents).conclude(&[], true).overload;
        assert_eq!(overload(&[("10", 0.0), ("20", 1.0), ("40", 3.0), ("80", 60.0)]).as_deref(), Some("40"));
        assert_eq!(overload(&[("10", 3.0), ("20", 4.0)]), None);
        assert_eq!(overload(&[("10", 30.0), ("20", 31.0)]).as_deref(), Some("10"));
    }
}
