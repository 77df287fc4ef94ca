//! The content of a page for one run, history, sweep, comparison or exploration.

use serde::Serialize;

/// The most lines in a table. A longer table is unreadable, and takes space from the timeline.
const ROWS_MAX: usize = 1000;

/// A verdict with its details. A page shows one chapter at a time, with its texts as they are.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Chapter {
    /// The title.
    pub title: String,
    /// How the verdict is shown.
    pub tone: Tone,
    /// The verdict, in a few words.
    pub verdict: String,
    /// Why, in a sentence.
    pub reason: String,
    /// What experiments say about the cause, line by line.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cause: Vec<String>,
    /// The findings of a search.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingCard>,
    /// The evidence, line by line.
    pub evidence: Vec<String>,
    /// The command that reproduces the result.
    pub reproduce: String,
    /// Names with their values.
    pub facts: Vec<(&'static str, String)>,
    /// The curves right below the verdict.
    pub curves: Vec<Curve>,
    /// The events to mark in each plot of lines whose horizontal axis has this label: a position and a name each. The
    /// points of that axis must be numbers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<(String, Vec<(f64, String)>)>,
    /// The tables and plots below the verdict.
    pub sections: Vec<Section>,
}

impl Chapter {
    /// Creates a chapter with only a title and a verdict.
    pub fn new(title: impl Into<String>, tone: Tone, verdict: impl Into<String>) -> Self {
        Self { title: title.into(), tone, verdict: verdict.into(), ..Self::default() }
    }

    /// Adds a table, unless it has no rows.
    pub fn table<const N: usize>(
        &mut self,
        title: &str,
        head: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        let mut all = rows.into_iter();
        let mut rows: Vec<Vec<String>> = all.by_ref().take(ROWS_MAX).map(Vec::from).collect();
        let more = all.count();
        rows.extend((more > 0).then(|| vec![format!("{more} more; --json has all")]));
        if !rows.is_empty() {
            self.sections.push(Section::Table {
                title: title.to_owned(),
                head: head.map(str::to_owned).into(),
                rows,
            });
        }
    }

    /// Adds plots under a title and a sentence about them, unless there are none.
    pub fn plots(&mut self, title: &str, about: &str, plots: Vec<Plot>) {
        if !plots.is_empty() {
            self.sections.push(Section::Plots { title: title.to_owned(), about: about.to_owned(), plots });
        }
    }
}

/// One finding of a search, with all that a reader needs to start on it.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct FindingCard {
    /// Its signatures. Several have one cause.
    pub signatures: Vec<String>,
    /// How it compares with an earlier search, in a word.
    pub status: Option<&'static str>,
    /// How that word is shown.
    pub tone: Tone,
    /// What is wrong, in a sentence.
    pub message: String,
    /// What experiments say about the cause, line by line.
    pub cause: Vec<String>,
    /// The evidence, line by line.
    pub evidence: Vec<String>,
    /// Names with their values.
    pub facts: Vec<(&'static str, String)>,
    /// The commands that repeat it, each after its name.
    pub commands: Vec<(&'static str, String)>,
    /// The title of the chapter with its run.
    pub chapter: Option<String>,
}

/// What kind of verdict it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tone {
    /// All checks passed.
    Good,
    /// A check failed.
    Bad,
    /// The result is inconclusive.
    #[default]
    Open,
}

/// A part of a chapter.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum Section {
    /// Texts in rows.
    Table {
        /// Its heading.
        title: String,
        /// The names of its columns.
        head: Vec<String>,
        /// Its cells.
        rows: Vec<Vec<String>>,
    },
    /// Plots side by side.
    Plots {
        /// Their heading.
        title: String,
        /// How to read them.
        about: String,
        /// The plots.
        plots: Vec<Plot>,
    },
}

/// A plot. The page also has its numbers as text.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum Plot {
    /// Values along one axis that includes 0, a row each.
    Marks {
        /// The quantity and its unit.
        title: String,
        /// The rows.
        marks: Vec<Mark>,
    },
    /// Curves.
    Lines {
        /// The quantity and its unit.
        title: String,
        /// The label of the horizontal axis.
        across: String,
        /// The names of its points, evenly spaced.
        points: Vec<String>,
        /// Whether the vertical axis is logarithmic.
        logarithmic: bool,
        /// The curves.
        series: Vec<Series>,
    },
}

/// A value in a plot.
#[derive(Clone, Debug, Serialize)]
pub struct Mark {
    /// Its label.
    pub name: String,
    /// Which colour of the palette it has.
    pub colour: usize,
    /// The value.
    pub value: f64,
    /// Half the width of its confidence interval, or NaN if it has none.
    pub error: f64,
}

/// A curve in a plot.
#[derive(Clone, Debug, Serialize)]
pub struct Series {
    /// Its label.
    pub name: String,
    /// Which colour of the palette it has.
    pub colour: usize,
    /// One value for each point. NaN marks a missing value.
    pub values: Vec<f64>,
}

/// A quantity against a number. An axis is logarithmic if its values span much.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Curve {
    title: String,
    across: String,
    points: Vec<(f64, f64, f64)>,
}

impl Curve {
    /// A curve with the labels of its two axes. Each point is a position, a value and half the width of the value's
    /// confidence interval. Points without a value are left out.
    pub fn new(title: String, across: &str, points: impl IntoIterator<Item = (f64, f64, f64)>) -> Self {
        let points =
            points.into_iter().filter(|(at, value, _)| at.is_finite() && value.is_finite()).collect();
        Self { title, across: across.to_owned(), points }
    }
}
