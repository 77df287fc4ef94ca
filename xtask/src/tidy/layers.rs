//! Inside a crate, too, dependencies point down: a module may name those before it, never one behind it.

use std::path::Path;

/// The modules of a crate, the lowest first.
const LAYERS: [(&str, &[&str]); 2] = [
    (
        "runner",
        &[
            "limit",
            "hash",
            "observe",
            "words",
            "counts",
            "minority",
            "monitor",
            "replica",
            "saved",
            "measure",
            "plan",
            "engine",
            "service",
            "report",
            "cost",
            "panics",
            "nemesis",
            "stability",
            "visitors",
            "records",
            "coverage",
            "order",
            "losses",
            "watch",
            "session",
            "arrivals",
            "transaction",
            "workload",
            "client",
            "transaction_client",
            "clients",
            "expectations",
            "judge",
            "conduct",
            "programs",
            "run",
            "recording",
        ],
    ),
    (
        "testbed",
        &[
            "units", "limits", "registry", "scenario", "planning", "planting", "trail", "twice", "show",
            "replay", "sweep", "compare", "shrink", "hunt", "explain",
        ],
    ),
];

/// What a file of a crate names that lies above it. Tests may use the whole crate.
pub(crate) fn check(name: &str, shown: &str, text: &str) -> Vec<String> {
    let Some((_, layers)) = LAYERS.iter().find(|(of, _)| *of == name) else { return Vec::new() };
    let Some(path) = Path::new(shown).strip_prefix(name).ok().and_then(|path| path.strip_prefix("src").ok())
    else {
        return Vec::new();
    };
    let module =
        path.iter().next().and_then(|first| Path::new(first).file_stem()?.to_str()).unwrap_or_default();
    if module == "lib" {
        return Vec::new();
    }
    let Some(place) = layers.iter().position(|layer| *layer == module) else {
        return vec![format!("{shown}: `{module}` has no layer in xtask/src/tidy/layers.rs")];
    };
    let code = text.split("#[cfg(test)]").next().unwrap_or_default();
    let code: String = code.lines().filter_map(|line| line.split("//").next()).collect();
    let above = layers[place + 1..].iter().filter(|above| is_named(&code, above));
    above.map(|above| format!("{shown}: `{module}` lies below `{above}` and must not name it")).collect()
}

/// Whether `crate::module` stands in the code, alone or in the first braces behind `crate::`.
fn is_named(code: &str, module: &str) -> bool {
    code.split("crate::").skip(1).any(|rest| {
        let names = match rest.strip_prefix('{') {
            Some(list) => list.split('}').next().unwrap_or_default(),
            None => rest.split(|end: char| !end.is_alphanumeric() && end != '_').next().unwrap_or_default(),
        };
        names.split(|end: char| !end.is_alphanumeric() && end != '_').any(|name| name == module)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_that_runs_upwards_is_found() {
        let found = |file: &str, text: &str| check("testbed", &format!("testbed/src/{file}"), text).len();
        assert_eq!(found("units.rs", "use crate::scenario::Scenario;"), 1);
        assert_eq!(found("scenario/check.rs", "use crate::{limits, replay::Replay};"), 1);
        assert_eq!(found("scenario/check.rs", "use crate::limits;"), 0);
        assert_eq!(found("units.rs", "#[cfg(test)]\nmod tests { use crate::scenario; }"), 0);
        assert_eq!(found("new.rs", ""), 1, "a new module has its place");
        assert_eq!(check("sim", "sim/src/new.rs", ""), [""; 0]);
    }
}
