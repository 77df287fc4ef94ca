//! Inside a crate, a module may use only lower modules. [`FILE`] gives their order.

use std::collections::BTreeMap;

use super::workspace::SourceFile;

pub(super) const FILE: &str = "xtask/layers.toml";

/// The top-level modules of each crate, lowest first.
pub(super) type Layers = BTreeMap<String, Vec<String>>;

/// Reports each higher module that a file uses. The file's unit tests may use the whole crate. Any module may
/// export items of `compat` at their released paths.
pub(super) fn check(layers: &Layers, source: &SourceFile<'_>) -> Vec<String> {
    let &SourceFile { crate_name, path, module, text } = source;
    let Some(layers) = layers.get(crate_name).filter(|_| module != "lib") else { return Vec::new() };
    let Some(index) = layers.iter().position(|layer| layer == module) else {
        return vec![format!("{path}: `{module}` has no layer in {FILE}")];
    };
    let code = text.split("#[cfg(test)]").next().unwrap_or_default();
    let code: String = code.lines().filter_map(|line| line.split("//").next()).collect();
    let code = code.replace("pub use crate::compat::", "");
    let higher = layers[index + 1..].iter().filter(|higher| uses(&code, higher));
    higher.map(|higher| format!("{path}: `{module}` lies below `{higher}` and must not use it")).collect()
}

/// Whether the code contains `crate::module`, or `module` in the first braces after `crate::`.
fn uses(code: &str, module: &str) -> bool {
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
    use crate::tidy::workspace::apply;

    #[test]
    fn import_from_a_higher_layer_is_reported() {
        let layers: Layers =
            toml::from_str(r#"testbed = ["units", "limits", "scenario", "replay", "compat"]"#)
                .expect("the test layers should parse");
        let count = |path, text| apply(|source| check(&layers, source), path, text).len();
        assert_eq!(count("testbed/src/units.rs", "use crate::scenario::Scenario;"), 1);
        assert_eq!(count("testbed/src/scenario/check.rs", "use crate::{limits, replay::Replay};"), 1);
        assert_eq!(count("testbed/src/scenario/check.rs", "use crate::limits;"), 0);
        assert_eq!(count("testbed/src/units.rs", "#[cfg(test)]\nmod tests { use crate::scenario; }"), 0);
        assert_eq!(count("testbed/src/replay.rs", "pub use crate::compat::Replay;"), 0);
        assert_eq!(count("testbed/src/replay.rs", "use crate::compat::Replay;"), 1);
        assert_eq!(count("testbed/src/new.rs", ""), 1, "a module without a layer should be reported");
        assert_eq!(
            count("sim/src/new.rs", ""),
            0,
            "a crate that declares no module layers should not be checked"
        );
    }
}
