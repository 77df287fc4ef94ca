//! Points in the code of programs: `seedbed::chance` and `seedbed::sometimes`.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::io;
use std::time::Duration;

use seedbed::contract::kv::{Op, Ret};
use seedbed::net::UdpSocket;
use seedbed::testbed::hunt::Hunt;
use seedbed::testbed::plan::{Kind, Plan, PlannedFault, Trigger};
use seedbed::testbed::registry::{enlist, program};
use seedbed::testbed::report::Fired;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::shrink::{Effort, InTurn, shrink};
use seedbed::testbed::sweep::{Count, Tally};
use seedbed::testbed::{Report, RunOptions, Seed, Verdict, run};
use seedbed::{Failure, Node, Testbed, Trial, chance, sometimes};

use crate::one_value;

/// Stores one value. The point `forgotten-write` drops a write, and the other points have no effect.
async fn server(_: Node) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    let (mut value, mut buffer) = (Vec::new(), [0; 1500]);
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        for point in ["harmless", "harmless too", "harmless-as-well"] {
            chance(point);
        }
        if let [b'w', new @ ..] = &buffer[..length]
            && !chance("forgotten-write")
        {
            value = new.to_vec();
        }
        socket.send_to(&value, from).await?;
    }
}

async fn request(node: Node, op: Op) -> Result<Ret, Failure> {
    assert!(!chance("a point of a client"), "`chance` should always return false in a client");
    one_value::request(node, op).await
}

fn setup(bed: &mut Testbed) {
    bed.servers(server);
    bed.requests(request);
}

/// Registers the program as `name`, and returns a scenario that runs it.
fn scenario(name: &'static str, faults: &str) -> Scenario {
    enlist(program(name, "keeps one value", setup));
    let text = format!(
        "name = \"points\"\n\
         [cluster]\nprogram = \"{name}\"\nnodes = 2\nclients = 2\n\
         [[workload]]\nkeys = 1\nrate = 100.0\nmix = {{ get = 0.5, put = 0.5 }}\n\
         [budget]\ntime = \"5s\"\n{faults}"
    );
    Scenario::parse("points.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"))
}

const SWARM: &str = "[swarm]\nkinds = [\"chance\"]\n";

fn report(plan: &Plan) -> Report {
    run(plan, RunOptions::default()).report
}

/// Replaces the plan's faults with the faults that fired.
fn as_fired(plan: &Plan, fired: &[Fired]) -> Plan {
    let again = (0..).zip(fired).map(|(id, fired)| PlannedFault {
        id,
        name: fired.name.clone(),
        trigger: Trigger::At(fired.at),
        action: fired
            .action
            .clone()
            .expect("a fault injection point that fired should record a fault that replays it"),
    });
    Plan { faults: again.collect(), ..plan.clone() }
}

/// The fired faults without their descriptions, which count visits.
fn without_visits(fired: &[Fired]) -> Vec<Fired> {
    fired.iter().map(|fired| Fired { what: String::new(), ..fired.clone() }).collect()
}

#[test]
fn fault_injection_points_never_fire_outside_a_simulation() {
    assert!((0..1000).all(|_| !chance("outside")));
}

#[test]
fn each_seed_enables_about_a_quarter_of_the_fault_injection_points() {
    let scenario = scenario("some_points", SWARM);
    let mut seeds_with = 0;
    for seed in 0..100 {
        let plan =
            scenario.plan(Seed(seed), None).expect("building a run plan from the scenario should succeed");
        let fired = report(&plan).fired;
        assert!(fired.iter().all(|fired| fired.what.starts_with("fires in ")), "{fired:?}");
        seeds_with += usize::from(fired.iter().any(|fired| fired.name == "harmless"));
        let mut points: Vec<&str> = fired.iter().map(|fired| fired.name.as_str()).collect();
        points.sort_unstable();
        points.dedup();
        assert_eq!(
            points.len(),
            fired.len(),
            "each fault injection point should be reported at most once per node"
        );
    }
    // A seed enables each fault injection point with a probability of about 1/4.
    assert!(
        (12..40).contains(&seeds_with),
        "the fault injection point should fire in about 25 of 100 seeds, not {seeds_with}"
    );
}

#[test]
fn each_fault_injection_point_can_be_replayed_without_the_others() {
    let scenario = scenario("again", SWARM);
    let plans = (0..100).map(|seed| {
        scenario.plan(Seed(seed), None).expect("building a run plan from the scenario should succeed")
    });
    let (plan, fired) = plans
        .map(|plan| (report(&plan).fired, plan))
        .find(|(fired, _)| fired.len() > 1 && fired.iter().all(|fired| fired.name.starts_with("harmless")))
        .map(|(fired, plan)| (plan, fired))
        .expect("some seed should fire at least two fault injection points");
    assert_eq!(without_visits(&report(&as_fired(&plan, &fired)).fired), without_visits(&fired));
    for one in &fired {
        let alone = std::slice::from_ref(one);
        assert_eq!(without_visits(&report(&as_fired(&plan, alone)).fired), without_visits(alone));
    }
}

#[test]
fn shrinking_keeps_only_the_fault_injection_point_that_causes_the_failure() {
    let scenario = scenario("shrunk", SWARM);
    let mut plans = (0..100).map(|seed| {
        scenario.plan(Seed(seed), None).expect("building a run plan from the scenario should succeed")
    });
    let fails = |plan: &Plan| {
        let report = report(plan);
        matches!(report.verdict, Verdict::Violation(_)) && report.fired.len() > 1
    };
    let plan = plans.find(fails).expect("some seed should lose a write");
    let effort = Effort { runs: 3_000, ..Effort::default() };
    let shrunk =
        shrink(&plan, effort, &InTurn, |_| true).expect("the failure should reproduce when shrinking starts");
    let [fault] = &shrunk.plan.faults[..] else { panic!("{:#?}", shrunk.plan.faults) };
    assert_eq!((fault.name.as_str(), fault.action.kind), ("forgotten-write", Kind::Chance));
    assert_eq!(report(&shrunk.plan).digest, shrunk.report.digest);
}

#[test]
fn scenario_can_enable_a_fault_injection_point_by_name() {
    let fault = "[[fault]]\nname = \"harmless\"\nkind = \"chance\"\nat = \"1s\"\nfor = \"2s\"\nshare = 1\n";
    let plan = scenario("named", fault)
        .plan(Seed(1), None)
        .expect("building a run plan from the scenario should succeed");
    let report = report(&plan);
    assert_eq!(report.verdict, Verdict::Ok);
    let [fired] = &report.fired[..] else { panic!("{:#?}", report.fired) };
    let at = fired.at.as_secs_f64();
    assert!(fired.name == "harmless" && (1.0..1.1).contains(&at), "{fired}");
    let visits = fired.what.strip_prefix("fires in ").and_then(|rest| rest.split_once(" visits; until "));
    let (visits, until) =
        visits.expect("the fault's description should read `fires in N of M visits; until TIME`");
    let (times, of) = visits.split_once(" of ").expect("the fault's description should contain `N of M`");
    assert!(times == of && until.starts_with("2.9"), "{fired}");

    let quiet = "[check]\nliveness = { after-heal = \"3500ms\", operations = 1 }\n";
    let plan = scenario("quiet", &format!("{fault}{quiet}"))
        .plan(Seed(1), None)
        .expect("building a run plan from the scenario should succeed");
    let fired = run(&plan, RunOptions::default()).report.fired;
    assert!(fired[0].what.contains("until 1.4") || fired[0].what.contains("until 1.5"), "{}", fired[0]);
}

#[test]
fn fault_injection_points_never_fire_when_faults_are_disabled() {
    let trial = Trial::new("points::without_faults").nodes(1).keys(1).mix("{ get = 0.5, put = 0.5 }");
    trial.faults("none").seeds(0..20).run(setup);
}

#[test]
#[should_panic(expected = "forgotten-write")]
fn failure_message_names_the_fault_injection_point_that_caused_it() {
    let trial = Trial::new("points::tells").nodes(1).keys(1).mix("{ get = 0.5, put = 0.5 }");
    trial.set("swarm.kinds=[\"chance\"]").shrink_for(Duration::from_secs(2)).run(setup);
}

/// Stores one value, and records a situation whenever a write overwrites a value.
async fn overwrite_reporter(_: Node) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    let (mut value, mut buffer) = (Vec::new(), [0; 1500]);
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        if let [b'w', new @ ..] = &buffer[..length] {
            if !value.is_empty() {
                sometimes("a value took another's place");
            }
            value = new.to_vec();
        }
        socket.send_to(&value, from).await?;
    }
}

#[seedbed::test(nodes = 1, seeds = 0..5, faults = "none", keys = 1, mix = "{ get = 0.5, put = 0.5 }",
    sometimes = ["a value took another's place", "operation-answered"])]
fn test_passes_when_all_its_coverage_goals_are_reached(bed: &mut Testbed) {
    bed.servers(overwrite_reporter);
    bed.requests(request);
}

#[test]
#[should_panic(expected = "not reached as often as asked in 5 runs: a \"value\" was lost")]
fn test_fails_when_a_coverage_goal_is_never_reached() {
    let trial = Trial::new("points::never").nodes(1).seeds(0..5).faults("none").keys(1).mix("{ get = 1 }");
    trial.sometimes(["a \"value\" was lost", "operation-answered"]).run(setup);
}

#[test]
fn sweep_counts_how_often_each_coverage_goal_is_reached() {
    enlist(program("counted", "says what it comes to", |bed| {
        bed.servers(overwrite_reporter);
        bed.requests(request);
    }));
    let text = "name = \"counted\"\ncluster = { program = \"counted\", nodes = 1, clients = 1 }\n\
                workload = [{ keys = 1, rate = 10.0, mix = { put = 1 } }]\nbudget = { time = \"2s\" }\n\
                check = { sometimes = [\"a value took another's place\", \"never\"] }";
    let scenario = Scenario::parse("counted.toml", text, &[]).unwrap_or_else(|error| panic!("{error}"));
    let (mut tally, mut writes) = (Tally::default(), 0);
    for seed in 0..3 {
        let report = report(
            &scenario.plan(Seed(seed), None).expect("building a run plan from the scenario should succeed"),
        );
        assert_eq!(report.faults().count(), 0, "a call of `sometimes` should not be reported as a fault");
        writes += report.operations.invoked;
        tally.add(&report);
    }
    // Every write reports that it replaced a value, except the first write of each of the three runs.
    assert_eq!(tally.counts["a value took another's place"], Count { runs: 3, total: writes - 3 });
    let missed =
        tally.missed(&scenario.sometimes()).iter().map(|some| some.situation.clone()).collect::<Vec<_>>();
    assert_eq!(missed, ["never"]);
}

#[test]
fn guided_search_finds_the_fault_injection_point_that_breaks_a_program() {
    let scenario = scenario("hunted", SWARM);
    let mut hunt = Hunt::new(&scenario, None, Seed(0));
    let mut found = Vec::new();
    for _ in 0..3 {
        let trials: Vec<_> = hunt
            .round()
            .map(|number| {
                hunt.run(number, &mut || None).expect("the run started by the guided search should finish")
            })
            .collect();
        let failed = hunt.round().zip(&trials).filter(|(_, trial)| trial.verdict != Verdict::Ok);
        found.extend(failed.map(|(number, trial)| {
            (hunt.plan(number).expect("building a run plan from the scenario should succeed"), trial.digest)
        }));
        hunt.learn(trials);
    }
    assert!(hunt.states() > 5 && found.iter().any(|(plan, _)| plan.branches().count() > 0));
    for (plan, digest) in found {
        let again = report(&plan);
        assert!(again.digest == digest && again.faults().any(|fired| fired.name == "forgotten-write"));
    }
}
