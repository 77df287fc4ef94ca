//! Checks the reason for each kind of violation. `histories/reasons.tsv` lists a history, its kind and its sentence.

use std::path::Path;

use seedbed_checker::formats::read;
use seedbed_checker::{Budget, Verdict};

fn reasons(folder: &Path, file: &str) -> String {
    let text = std::fs::read_to_string(folder.join(file))
        .unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
    let recording = read(file, &text).expect("the test history should parse");
    let model = recording.model(None).expect("the header should name a model");
    let judged = model
        .judge(&recording, Budget::default())
        .expect("the model should support the history's operations");
    match judged.verdict {
        Verdict::Violation(violation) => format!("{file}\t{}\t{violation}", violation.reason.kind),
        other => panic!("{file}: expected a violation, got {other}"),
    }
}

#[test]
fn violation_reasons_match_the_golden_table() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let expected =
        std::fs::read_to_string(folder.join("reasons.tsv")).expect("reasons.tsv should be readable");
    let files = expected.lines().skip(1).filter_map(|line| line.split('\t').next());
    let reasons: String = files.map(|file| reasons(&folder, file) + "\n").collect();
    assert_eq!(
        format!("file\tkind\tsentence\n{reasons}"),
        expected,
        "reasons.tsv differs from the actual reasons:\n{reasons}"
    );
}
