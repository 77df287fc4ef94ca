//! Two versions of one program in a cluster: upgrades and downgrades.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::io;
use std::time::Duration;

use seedbed::fs::{self, File};
use seedbed::net::UdpSocket;
use seedbed::testbed::plan::{Kind, Plan};
use seedbed::testbed::registry::{enlist, program};
use seedbed::testbed::replay::Replay;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::shrink::{Effort, InTurn, shrink};
use seedbed::testbed::{RunOptions, Seed, Verdict, run};
use seedbed::{Testbed, Trial, sometimes};

use crate::one_value::request;

/// Stores one value in a file, after the writer's version number. A file of a version outside `reads` is ignored.
async fn server(version: u8, reads: &'static [u8]) -> io::Result<()> {
    let before = if fs::try_exists("value").await? { fs::read("value").await? } else { Vec::new() };
    let mut value = Vec::new();
    if let [wrote, old @ ..] = &before[..]
        && reads.contains(wrote)
    {
        value = old.to_vec();
        match wrote.cmp(&version) {
            std::cmp::Ordering::Less => sometimes("upgraded"),
            std::cmp::Ordering::Equal => {}
            std::cmp::Ordering::Greater => sometimes("downgraded"),
        }
    }
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    let mut buffer = [0; 1500];
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        if let [b'w', new @ ..] = &buffer[..length] {
            let mut file = File::create("new").await?;
            file.write_all(&[&[version], new].concat()).await?;
            file.sync_data().await?;
            fs::rename("new", "value").await?;
            File::open("/").await?.sync_all().await?;
            value = new.to_vec();
        }
        socket.send_to(&value, from).await?;
    }
}

/// A setup whose servers are of one version.
fn version(number: u8, reads: &'static [u8]) -> impl Fn(&mut Testbed) + Send + Sync + 'static {
    move |bed| {
        bed.servers(move |_| server(number, reads));
        bed.requests(request);
    }
}

#[seedbed::test(
    nodes = 1,
    keys = 1,
    mix = "{ get = 0.5, put = 0.5 }",
    set = "swarm.kinds=[\"upgrade\", \"crash\"]",
    set = "swarm.on=1",
    sometimes = ["upgraded", "downgraded"]
)]
fn compatible_versions_keep_data_across_upgrades(bed: &mut Testbed) {
    bed.servers(|_| server(1, &[1, 2]));
    bed.servers_of("v2", |_| server(2, &[1, 2]));
    bed.requests(request);
}

#[test]
#[should_panic(expected = "n1 comes back as the first version")]
fn downgrade_that_loses_data_is_caught() {
    let trial = Trial::new("versions::downgrade").nodes(1).keys(1).mix("{ get = 0.5, put = 0.5 }");
    trial.shrink_for(Duration::from_secs(2)).run(|bed| {
        bed.servers(|_| server(1, &[1]));
        bed.servers_of("v2", |_| server(2, &[1, 2]));
        bed.requests(request);
    });
}

fn scenario(programs: &str, more: &str) -> Result<Scenario, String> {
    let text = format!(
        "name = \"versions\"\n\
         [cluster]\nprogram = {programs}\nnodes = 1\nclients = 2\n\
         [[workload]]\nkeys = 1\nrate = 100.0\nmix = {{ get = 0.5, put = 0.5 }}\n\
         [budget]\ntime = \"5s\"\n{more}"
    );
    Scenario::parse("versions.toml", &text, &[]).map_err(|error| error.to_string())
}

fn upgrades(plan: &Plan) -> usize {
    plan.faults.iter().filter(|fault| fault.action.kind == Kind::Upgrade).count()
}

#[test]
fn upgrade_bug_is_found_then_shrunk_and_replayed() {
    enlist(program("old", "version 1", version(1, &[1])));
    enlist(program("new", "version 2, which cannot read what version 1 wrote", version(2, &[2])));
    let swarm = "[swarm]\non = 1\nkinds = [\"upgrade\"]\n";
    let plan = |programs, seed| {
        scenario(programs, swarm)
            .expect("the test scenario should parse")
            .plan(Seed(seed), None)
            .expect("building a run plan from the scenario should succeed")
    };
    assert_eq!(
        upgrades(&plan("\"old\"", 0)),
        0,
        "a scenario with only one program version should plan no upgrades"
    );
    assert_eq!(upgrades(&plan("[\"old\"]", 0)), 0);
    assert!(upgrades(&plan("[\"old\", \"new\"]", 0)) > 0);
    let fails =
        |plan: &Plan| matches!(run(plan, RunOptions::default()).report.verdict, Verdict::Violation(_));
    let mut plans = (0..20).map(|seed| plan("[\"old\", \"new\"]", seed));
    let plan = plans.find(fails).expect("some seed should lose the value in an upgrade");

    let effort = Effort { runs: 2_000, ..Effort::default() };
    let shrunk = shrink(&plan, effort, &InTurn, |_| true)
        .expect("the failure should reproduce when shrinking starts")
        .plan;
    assert_eq!((shrunk.faults.len(), upgrades(&shrunk)), (1, 1), "{:#?}", shrunk.faults);
    let file = std::env::temp_dir().join(format!("seedbed-versions-{}.json", std::process::id()));
    let source =
        scenario("[\"old\", \"new\"]", swarm).expect("the test scenario should parse").source().clone();
    let saved = Replay::record(source, shrunk);
    saved.save(&file).expect("saving the replay should succeed");
    let replay = Replay::load(&file).expect("the saved replay should load");
    std::fs::remove_file(&file).expect("removing the replay should succeed");
    assert_eq!(run(&replay.plan, RunOptions::default()).report.digest, saved.digest);
}

#[test]
fn invalid_program_versions_in_a_scenario_are_reported_with_line_and_column() {
    enlist(program("single", "one version", version(1, &[1])));
    let error = scenario("[\"single\", \"singel\"]", "").expect_err("an unknown program should be refused");
    assert!(error.contains("versions.toml:3:22: unknown program `singel`"), "{error}");
    assert!(error.contains("did you mean `single`?"), "{error}");
    let upgrade = "[[fault]]\nkind = \"upgrade\"\nat = \"1s\"\nrestart-after = \"10ms\"\n";
    let error =
        scenario("\"single\"", upgrade).expect_err("an upgrade without a second version should be refused");
    assert!(error.contains("versions.toml:13:8: there is no version to which"), "{error}");
    let error = scenario("[]", "").expect_err("an empty list of programs should be refused");
    assert!(error.contains("the list of programs is empty"), "{error}");
}
