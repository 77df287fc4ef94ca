//! Keys that would silently do less than they seem to.

use super::{IDLE, run, scenario};
use crate::binaries::has;

#[test]
fn shell_syntax_in_any_command_warns_and_still_runs() {
    let Some(dir) = scenario("shell-syntax", "") else { return };
    let keys = r#"
operator.poke.command = 'true $OPERATOR'
[service.idle]
command = "sh -c 'sleep 1000; true' {nodes|;|{name}}"
first-flags = '>flags'
setup = 'true setup|wc'
ready.command = 'true ready&'
[test]
run = 'echo checking; false'
finally = "true\nfalse""#;
    let warnings = run(&dir, keys).exits(0).err;
    has(&warnings, &["`echo` gets `checking;` as plain text", "the line of `false`", "sh -c"]);
    has(&warnings, &["`$OPERATOR`", "`first-flags` gets `>flags`", "`setup|wc`", "`ready&`"]);
    assert_eq!(warnings.matches("without a shell").count(), 6, "{warnings}");
}

#[test]
fn an_address_is_no_alias() {
    let Some(dir) = scenario("alias", "") else { return };
    let with = |keys| run(&dir, &format!("{IDLE}{keys}"));
    has(&with("aliases = ['db', '127.0.0.1']").exits(2).err, &["s.toml:5:18", "its own loopback"]);
    has(&with("aliases = '10.1.1.1'").exits(2).err, &["is an address", "`address`"]);
    with("aliases = '10.1.1.1'\naddress = '10.1.1.1'").exits(0);
}

#[test]
fn script_that_drops_its_comparison_warns() {
    let Some(dir) = scenario("lost-check", "") else { return };
    dir.write("check.sh", "orders=1\n[ $orders = 2 ]\necho done\n");
    has(&run(&dir, "test.finally = 'sh check.sh'").exits(0).err, &["line 2 of `check.sh`", "`set -e`"]);
    assert!(!run(&dir, "test.finally = 'sh -e check.sh'").exits(1).err.contains("cannot fail"));
}

#[test]
fn final_script_that_cannot_fail_warns() {
    let Some(dir) = scenario("no-verdict", "") else { return };
    dir.write("check.py", "print(1 == 2)");
    for (key, is_warned) in [("finally", true), ("run", false)] {
        let err = run(&dir, &format!("test.{key} = '/usr/bin/python3 -S check.py'")).exits(0).err;
        assert_eq!(err.contains("no comparison in `check.py` can fail the test"), is_warned, "{err}");
    }
}

#[test]
fn final_shell_script_that_only_prints_warns() {
    let Some(dir) = scenario("only-prints", "") else { return };
    dir.write("check.sh", "[ 1 = 2 ] && echo all there\nrm -f a\n");
    has(&run(&dir, "test.finally = 'sh check.sh'").exits(0).err, &["line 1 of `check.sh`"]);
    let piped = "test.finally = 'sh -c \"false | uniq -d\"'";
    has(&run(&dir, piped).exits(0).err, &["`test.finally` always exits with status 0"]);
}
