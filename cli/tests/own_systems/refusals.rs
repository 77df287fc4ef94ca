//! Bad scenarios with services.

use super::{run, scenario};
use crate::binaries::has;

/// It takes the lines 3 and 4 of a scenario.
const SERVICES: &str = "service.a.command = 'sleep 9'\nservice.b.command = 'sleep 9'\n";

#[test]
fn bad_scenario_is_refused_with_its_place() {
    let Some(dir) = scenario("refusals", "") else { return };
    dir.write("plain/parallel_driver_a", "true");
    for (keys, place, words) in [
        ("service.a.after = 'b'\nservice.b.after = 'a'", "6:19", "wait for each other: a after b after a"),
        ("service.a.after = 'a'", "5:19", "a after a"),
        ("service.a.after = 'bb'", "5:19", "there is no service `bb`"),
        ("service.a-1.command = 'true'", "5:9", "a machine has that name"),
        ("service.Web.command = 'true'", "5:9", "small letter"),
        ("service.a.replicas = 0", "5:22", "at least one replica"),
        ("service.a.replica.2.command = 'true'", "5:19", "a has no replica `2`"),
        ("service.a.ready = {}", "5:19", "names no condition"),
        ("service.a.ready.path = '/'", "5:24", "a path needs a `port`"),
        ("service.a.once = 'echo {nmae}'", "5:18", "did you mean `{name}`"),
        ("cluster.nodes = 3", "5:17", "does not apply to services"),
        ("cluster.client = { command = 'true' }", "5:18", "could talk to any service"),
        ("workload = [{ kind = 'set' }]", "5:12", "needs a `client`"),
        ("test = {}", "5:8", "the test has no command"),
        ("test = { finally = 'true', repeat = true }", "5:37", "only `run` can repeat"),
        ("test = { run = 'true', history = 'regster' }", "5:34", "register"),
        ("test.folder = 'plain'", "5:15", "chmod +x"),
        ("operator.o.command = 'true'", "5:10", "could run on any service"),
        ("fault = [{ kind = 'operator', at = '1s' }]", "5:10", "add a table [operator.NAME]"),
        (
            "fault = [{ kind = 'kill', at = '1s', target = 'a-2' }]",
            "5:47",
            "`a-2` names no service or replica",
        ),
        ("fault = [{ kind = 'kill', at = '1s', files = '*' }]", "5:46", "files"),
        (
            "test.run = 'true'\nfault = [{ kind = 'kill', at = '1s', target = 'test' }]",
            "6:47",
            "only the network",
        ),
        (
            "service.a.spared = true\nfault = [{ kind = 'kill', at = '1s', target = 'a' }]",
            "6:47",
            "a-1 is spared",
        ),
    ] {
        has(&run(&dir, &format!("{SERVICES}{keys}")).exits(2).err, &[&format!("s.toml:{place}"), words]);
    }
}
