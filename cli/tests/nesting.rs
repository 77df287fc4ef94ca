//! Each parser refuses deep nesting, and states its limit.

use testbed::limits::check_nesting;
use testbed::plan::Predicate;

use crate::command::{SCENARIO, TestDir};

const DEEP: usize = 20_000;
const TOML_LIMIT: &str = "nest at most 32 levels deep";

/// A condition of each shape, with `depth` levels.
fn conditions(depth: usize) -> [String; 7] {
    let nested =
        |before: &str, after: &str| format!("{}term > 1{}", before.repeat(depth), after.repeat(depth));
    [
        nested("(", ")"),
        nested("!", ""),
        nested("!(", ")"),
        nested("last > 1 && ", ""),
        nested("last > 1 || ", ""),
        nested("last > 1 && (", ")"),
        nested("(", " || last > 1)"),
    ]
}

fn dotted(names: usize) -> String {
    vec!["a"; names].join(".")
}

/// A value that is 6 000 tables deep, within both limits of the crate `toml`.
fn tower() -> String {
    format!("{}1{}", format!("{{{}=", dotted(78)).repeat(78), "}".repeat(78))
}

#[test]
fn condition_at_the_limit_prints_and_parses_again_and_a_deeper_one_is_refused() {
    for text in conditions(Predicate::DEPTH_MAX) {
        let condition: Predicate = text.parse().expect(&text);
        assert_eq!(condition.to_string().parse(), Ok(condition));
    }
    for text in [conditions(Predicate::DEPTH_MAX + 1), conditions(DEEP)].concat() {
        let error = text.parse::<Predicate>().expect_err("the condition is too deep");
        assert!(error.what.contains("at most 256 levels"), "{error}");
    }
}

#[test]
fn toml_depth_counts_keys_and_lists_and_nothing_in_strings_comments_or_numbers() {
    let shapes: [fn(usize) -> String; 6] = [
        |depth| format!("{} = 0.5", dotted(depth)),
        |depth| format!("[{}]", dotted(depth)),
        |depth| format!("[[{}]]\nb = 1\nc.d = 2", dotted(depth - 3)),
        |depth| format!("a = {}0.5{}", "[".repeat(depth - 1), "]".repeat(depth - 1)),
        |depth| format!("a = [{{ b.c = 1 }},\n{{ d = 'x', {} = 1 }}]", dotted(depth - 2)),
        |depth| format!("a = {{ b = \"\\\\\", c = '''x'''', {} = 1 }}", dotted(depth - 1)),
    ];
    for shape in shapes {
        assert!(check_nesting(&shape(32)).is_ok() && check_nesting(&shape(33)).is_err(), "{}", shape(32));
    }
    let noise = "[{a.b=".repeat(40);
    for flat in [
        format!("# {noise}\na = \"\\\"{noise}\"\nb = '{noise}'\nc = \"\"\"\n\"{noise}\"\"\"\n'{noise}' = 1"),
        format!("a = [{}]", "0.5, [1], { b.c = 1 }, ".repeat(40)),
        format!("unclosed = {{\n{}", "[[a]]\nb.c = 0.5\n".repeat(40)),
    ] {
        assert_eq!(check_nesting(&flat), Ok(()), "{flat}");
    }
}

#[test]
fn commands_refuse_deep_input_with_its_place_and_the_limit() {
    let dir = TestDir::new("nesting");
    let refuses = |line: &str, parts: &[&str]| {
        let error = dir.line(line).exits(2).err;
        assert!(parts.iter().all(|part| error.contains(part)), "{parts:?}: {error:.600}");
    };
    let lists = format!("{}{}", "[".repeat(DEEP), "]".repeat(DEEP));
    for (text, limit) in [
        (format!("fault = [{{ kind = 'crash', when = '{}' }}]", conditions(DEEP)[0]), "at most 256 levels"),
        (format!("tags = {lists}"), TOML_LIMIT),
        (format!("{} = 1", dotted(DEEP)), TOML_LIMIT),
        (format!("cluster.options = {}", tower()), TOML_LIMIT),
        (format!("row = [{{ name = 'r', set = {{ '{}' = 1 }} }}]", dotted(DEEP)), "at most 32 names"),
        (format!("expect = [{{ name = 'e', that = '{}' }}]", conditions(DEEP)[0]), "expected a measure"),
    ] {
        dir.write("deep/s.toml", format!("name = 'deep'\n{text}\n"));
        refuses("sweep deep --seeds 0", &["s.toml:2:", limit]);
    }
    refuses(&format!("run small.toml --set {}=1", dotted(DEEP)), &["--set:1:65", "at most 32 names"]);
    refuses(&format!("run small.toml --set cluster.options={}", tower()), &["--set:1:", TOML_LIMIT]);
    refuses(&format!("explore raft --options {}", tower()), &[TOML_LIMIT]);

    dir.write("deep.json", format!("{{\"format\":3,\n\"spec\":{{\"system\":{{\"options\":{lists}}}}}}}"));
    refuses("replay deep.json", &["deep.json:2:", "at most 127 levels"]);
    dir.write("script", format!("{}status\n---\n", "(".repeat(DEEP)));
    refuses("play script --protocol raft", &["line 1 column 2"]);
    dir.write("script", format!("cluster nodes=3 pre-vote='{lists}'\n---\n"));
    refuses("play script --protocol raft", &["line 1"]);

    dir.write("own/seedbed.toml", format!("seeds = {}", tower()));
    dir.write("own/s.toml", SCENARIO);
    refuses("sweep own/s.toml", &["seedbed.toml:1:", TOML_LIMIT]);
}

#[test]
fn stated_limit_of_json_is_that_of_its_parser() {
    let parses =
        |depth| serde_json::from_str::<serde_json::Value>(&("[".repeat(depth) + &"]".repeat(depth))).is_ok();
    assert!(parses(127) && !parses(128));
}
