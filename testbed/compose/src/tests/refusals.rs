//! Each mistake has a place and a remedy.

use super::{file, only_problem, read_beside};

#[track_caller]
fn assert_refused(text: &str, place: &str, phrase: &str) {
    let problem = only_problem(read_beside(text, &[]), phrase);
    assert_eq!(&text[problem.span], place);
}

#[test]
fn bad_service_is_refused_at_its_place() {
    for (lines, place, phrase) in [
        ("comand: a", "comand", "did you mean `command`?"),
        ("healthcheck: {retrys: 1}", "retrys", "did you mean `retries`?"),
        ("extends: ap", "ap", "did you mean `app`?"),
        ("extends: app", "app", "app → app"),
        ("extends: {file: a.yaml}", "{file: a.yaml}", "`service` is missing"),
        ("extends: {file: a.yaml, service: a}", "a.yaml", "cannot read"),
        ("platform: linux/s390x", "linux/s390x", crate::service::PLATFORMS[0]),
        ("image: again", "image", "twice"),
        ("user: [a]", "[a]", "expected a string"),
        ("user: !other a", "!other a", "`!other`"),
        ("user: ${EMPTY:?why}", "${EMPTY:?why}", "`EMPTY` needs a value: why"),
        ("user: ${SET:1}", "${SET:1}", "malformed"),
        ("user: a\0", "\0", "NUL"),
        ("x-a: &a [*a]", "*a", "its own anchor"),
        ("command: a 'b", "a 'b", "stray quote"),
        ("volumes: [data:/a]", "data:/a", "top-level `volumes`"),
        ("volumes: [./a:b]", "./a:b", "absolute"),
        ("volumes: [./a:/b:or]", "./a:/b:or", "option `or`"),
        ("tmpfs: [/a, /a/]", "/a/", "mounted twice"),
        ("networks: [back]", "back", "top-level `networks`"),
        ("depends_on: [ap]", "ap", "did you mean `app`?"),
        ("env_file: absent", "absent", "cannot read"),
        ("env_file: .", ".", "not a regular file"),
        ("stop_grace_period: 5", "5", "units"),
        ("healthcheck: {test: [CMD]}", "[CMD]", "PROGRAM"),
        ("post_start: [{command: []}]", "[]", "empty"),
        ("mem_limit: 1x", "1x", "a size"),
        ("cpus: -1", "-1", "processors"),
        ("cpus: 1\ndeploy: {resources: {limits: {cpus: 2}}}", "1", "differ"),
        ("extra_hosts: [a]", "a", "NAME=ADDRESS"),
        ("extra_hosts: [a=b]", "a=b", "no IP address"),
        ("network_mode: hots", "hots", "a network mode"),
        ("network_mode: service:db", "service:db", "unknown service"),
        ("network_mode: service:app", "service:app", "cycle"),
        ("network_mode: container:db", "container:db", "`container_name`"),
        ("network_mode: host\nnetworks: [default]", "host", "both"),
        ("scale: 2\ncontainer_name: a", "2", "cannot share"),
        ("scale: 2\ndeploy: {replicas: 3}", "2", "differ"),
    ] {
        assert_refused(&file(lines), place, phrase);
    }
}

#[test]
fn bad_project_is_refused_at_its_place() {
    let address = "networks: {default: {ipv4_address: 10.0.0.2}}";
    for (text, place, phrase) in [
        (String::new(), "", "no services"),
        (file("scale: 0"), "", "no service is enabled"),
        (file("command: [a\nuser: b"), "", "invalid YAML"),
        (file("") + "---\na: b", "---", "second YAML document"),
        (file("network_mode: service:db") + "  db: {image: db, scale: 0}", "service:db", "does not run"),
        ("apiVersion: v1\nkind: Pod".into(), "Pod", "Kubernetes"),
        ("apiVersion: v1\nkind: Pod\n---\na: b".into(), "Pod", "Kubernetes"),
        ("---\n# A chart.\n---\napiVersion: v1\nkind: Pod".into(), "Pod", "Kubernetes"),
        ("include: ['oci://a']".into(), "'oci://a'", "remote"),
        ("include: [{path: []}]".into(), "[]", "empty"),
        (file("") + "  db:", "db", "has no image"),
        (file("configs: [a]") + "configs: {a: {external: true}}", "true", "name it with `file`"),
        (file("configs: [a]") + "configs: {a: {file: b, content: c}}", "{file: b, content: c}", "one source"),
        (file("secrets: [a]") + "secrets: {a: {environment: UNSET}}", "UNSET", "is not set"),
        (file("configs: [a]\nread_only: true") + "configs: {a: {content: b}}", "a", "read-only"),
        (file("") + "volumes: {..: {}}", "..", "invalid name"),
        (file("links: [db]") + "  db: {image: db, depends_on: [app]}", "app", "app → db → app"),
        (file("links: [db]") + "  db: {image: db, profiles: [a]}", "db", "no active profile"),
        (file(address) + &format!("  db: {{image: db, {address}}}"), "10.0.0.2", "`app` and `db`"),
    ] {
        assert_refused(&text, place, phrase);
    }
}

#[test]
fn one_pass_reports_each_problem_once_in_order() {
    let text = file("<<: &base {restart: never, colour: red}\nuser: ${A?}") + "  db: *base";
    let problems = read_beside(&text, &[]).unwrap_err();
    let places: Vec<_> = problems.into_iter().map(|problem| &text[problem.span]).collect();
    assert_eq!(places, ["never", "colour", "${A?}", "db"]);
}
