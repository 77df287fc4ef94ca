//! Options of programs: a scenario sets them, and mistakes are found before anything runs.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::sync::Once;

use seedbed::testbed::scenario::{Scenario, ScenarioError};
use seedbed::testbed::{RunOptions, Seed, registry, run};
use serde::{Deserialize, Serialize};

use super::{request, volatile_server};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Options {
    is_deaf: bool,
    port: u16,
}

impl Default for Options {
    fn default() -> Self {
        Self { is_deaf: false, port: 4000 }
    }
}

fn scenario(set: &str) -> Result<Scenario, ScenarioError> {
    static ENLISTED: Once = Once::new();
    ENLISTED.call_once(|| {
        registry::enlist(registry::program("tuned", "a server that may be deaf", |bed| {
            let Options { is_deaf, port } = bed.options();
            assert_eq!(port, 4000, "an option that is not set should keep its default");
            bed.servers(
                move |node| async move { if is_deaf { Ok(()) } else { volatile_server(node).await } },
            );
            bed.requests(request);
        }));
    });
    let text = "name = \"tuned\"\n[cluster]\nprogram = \"tuned\"\nnodes = 1\n[[workload]]\n[budget]\ntime = \"1s\"\n";
    Scenario::parse("tuned.toml", text, &[set.to_owned()])
}

#[test]
fn scenario_overrides_only_the_options_it_names() {
    let answered = |set: &str| {
        let plan = scenario(set).unwrap_or_else(|error| panic!("{error}")).plan(Seed(0), None);
        run(&plan.expect("building a run plan from the scenario should succeed"), RunOptions::default())
            .report
            .operations
            .answered
    };
    assert!(answered("cluster.options={}") > 0);
    assert!(answered("cluster.options.is-deaf=false") > 0);
    assert_eq!(answered("cluster.options.is-deaf=true"), 0);
}

#[test]
fn invalid_options_are_reported_with_their_position() {
    let error_text = |set: &str| scenario(set).expect_err("the option should be refused").to_string();
    assert_eq!(
        error_text("cluster.options.is-def=true"),
        "--set:1:17: unknown option `is-def` of tuned\n\
         1 | cluster.options.is-def=true\n  |                 ^^^^^^\n  = help: did you mean `is-deaf`?"
    );
    let wrong = error_text("cluster.options.port=70_000");
    assert!(wrong.starts_with("--set:1:22: invalid value: integer `70000`, expected u16\n"), "{wrong}");
}
