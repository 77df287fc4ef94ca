//! Faults of the kind `chance`. Each is named after the fault point that it enables in a program.

use contract::Time;

use super::{Action, Draw, Kind, PlannedFault, Settings, Target, Targets, Trigger};

/// The fault name that matches all points.
const ALL: &str = "*";

impl PlannedFault {
    /// A fault for all points of a program, up to `until`. A spec does not know their names, so whether a point is
    /// active is drawn when the program reaches it.
    pub fn all_points(until: Time) -> Self {
        let action = Action {
            kind: Kind::Chance,
            aim: Targets::Nodes(vec![Target::Rest]),
            measures: Kind::Chance.usual(),
            settings: Settings::new(),
            lasts: Some(Draw::Fixed(until.since(Time::ZERO))),
        };
        Self { id: 0, name: ALL.to_owned(), trigger: Trigger::At(Time::ZERO), action }
    }

    /// Whether it is [`PlannedFault::all_points`].
    pub fn is_all_points(&self) -> bool {
        self.action.kind == Kind::Chance && self.name == ALL
    }

    /// Whether it lets this point fire. Occurrences of a repeated fault are numbered.
    pub fn is_of_point(&self, point: &str) -> bool {
        let numbered = || self.name.strip_prefix(point).and_then(|rest| rest.strip_prefix('#'));
        self.is_all_points()
            || self.action.kind == Kind::Chance
                && (self.name == point || numbered().is_some_and(|number| number.parse::<u64>().is_ok()))
    }
}
