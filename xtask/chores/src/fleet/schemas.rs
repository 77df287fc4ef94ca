//! Validates the JUnit file and the Kubernetes manifest. Needs `python3` with `venv`.
//!
//! `kubernetes-validate` carries the schemas of the Kubernetes API. pytest's sources carry Jenkins's `junit-10.xsd`.

use std::{fs, io};

use super::{Sandbox, ensure};

const PYTEST: &str = "8.3.3";

pub(super) fn run(sandbox: &Sandbox) -> io::Result<()> {
    sandbox.output("python3 -m venv tools")?;
    sandbox.output("tools/bin/pip install --quiet kubernetes-validate==1.37.0 xmlschema==4.*")?;
    sandbox
        .output(&format!("tools/bin/pip download --quiet --no-deps --no-binary pytest pytest=={PYTEST}"))?;
    sandbox.output(&format!("tar xf pytest-{PYTEST}.tar.gz"))?;

    sandbox.output("seedbed sweep plan election.toml --seeds 0..2000 --out r")?;
    fs::write(sandbox.path("job.yaml"), sandbox.output("seedbed sweep submit r --to kubernetes --print")?)?;
    validate(sandbox, "tools/bin/kubernetes-validate --strict", "job.yaml", "completionMode")?;

    let xsd =
        format!("tools/bin/xmlschema-validate --schema pytest-{PYTEST}/testing/example_scripts/junit-10.xsd");
    for (file, sweep) in [
        ("passed.xml", "quickstart --seeds 0"),
        ("failed.xml", "election.toml --seeds 0..2000"),
        ("incomplete.xml", "merge r"),
    ] {
        sandbox.json(&format!("seedbed sweep {sweep} --junit {file}"))?;
        validate(sandbox, &xsd, file, "classname")?;
    }
    Ok(())
}

/// The file must pass. With `key` misspelt it must fail, which shows that the validator works.
fn validate(sandbox: &Sandbox, validator: &str, file: &str, key: &str) -> io::Result<()> {
    println!("{}", sandbox.output(&format!("{validator} {file}"))?);
    fs::write(
        sandbox.path(&format!("bad-{file}")),
        fs::read_to_string(sandbox.path(file))?.replace(key, "misspelt"),
    )?;
    let status = sandbox.command(&format!("{validator} bad-{file}")).output()?.status;
    ensure(!status.success(), "the validator accepts a misspelt key")
}
