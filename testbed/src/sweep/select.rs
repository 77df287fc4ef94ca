//! Selects scenarios by name and tag.

use std::collections::BTreeSet;

use crate::scenario::Scenario;

/// A filter for scenarios. The default selects all.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Selection {
    /// If not empty, a scenario's name must contain one of these texts.
    pub names: Vec<String>,
    /// A scenario's name must contain none of these texts.
    pub skipped_names: Vec<String>,
    /// If not empty, a scenario must have one of these tags.
    pub tags: Vec<String>,
    /// A scenario must have none of these tags.
    pub skipped_tags: Vec<String>,
}

/// A selection that matches no scenario.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SelectionError {
    /// A wanted tag matches no scenario.
    #[error("no scenario has the tag `{tag}`")]
    UnknownTag {
        /// The wanted tag.
        tag: String,
        /// The tags of all scenarios, sorted.
        known: Vec<String>,
    },
    /// A wanted name matches no scenario.
    #[error("no scenario's name contains `{text}`")]
    UnknownName {
        /// The wanted part of a name.
        text: String,
        /// The names of all scenarios.
        known: Vec<String>,
    },
    /// No scenario passes all filters.
    #[error("the names and tags together select no scenario")]
    Empty,
}

impl Selection {
    /// Keeps the selected scenarios.
    ///
    /// # Errors
    /// If a name or a tag selects nothing: a typo must not turn a pipeline green.
    pub fn apply(&self, mut scenarios: Vec<Scenario>) -> Result<Vec<Scenario>, SelectionError> {
        let tags: BTreeSet<&str> = scenarios.iter().flat_map(Scenario::tags).collect();
        if let Some(tag) = self.tags.iter().find(|tag| !tags.contains(tag.as_str())) {
            let known = tags.into_iter().map(str::to_owned).collect();
            return Err(SelectionError::UnknownTag { tag: tag.clone(), known });
        }
        let names: Vec<String> = scenarios.iter().map(Scenario::name).collect();
        if let Some(text) = self.names.iter().find(|text| !names.iter().any(|name| name.contains(*text))) {
            return Err(SelectionError::UnknownName { text: text.clone(), known: names });
        }
        scenarios.retain(|scenario| self.selects(scenario));
        if scenarios.is_empty() { Err(SelectionError::Empty) } else { Ok(scenarios) }
    }

    fn selects(&self, scenario: &Scenario) -> bool {
        let is_named = |texts: &[String]| texts.iter().any(|text| scenario.name().contains(text));
        let is_tagged = |tags: &[String]| scenario.tags().any(|own| tags.iter().any(|tag| tag == own));
        (self.names.is_empty() || is_named(&self.names))
            && (self.tags.is_empty() || is_tagged(&self.tags))
            && !is_named(&self.skipped_names)
            && !is_tagged(&self.skipped_tags)
    }
}
