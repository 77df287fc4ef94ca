//! A file of JUnit XML with one suite.
//!
//! It follows `junit-10.xsd` of Jenkins's xUnit plugin. `cargo xtask fleet schemas` validates it.

use std::fs;
use std::path::Path;

use crate::interrupt;
use crate::problem::Problem;
use crate::xml::XmlElement;

/// Writes the test cases with their counts. `describe` may add attributes and properties to the suite.
pub(crate) fn save(
    name: &str,
    cases: Vec<XmlElement>,
    describe: impl FnOnce(XmlElement) -> XmlElement,
    path: &Path,
) -> Result<(), Problem> {
    let [skipped, errors, failures] = ["skipped", "error", "failure"]
        .map(|status| cases.iter().filter(|case| case.has_child(status)).count());
    // The JUnit schema does not allow a `skipped` attribute on the root element.
    let root = XmlElement::new("testsuites")
        .attribute("name", "seedbed")
        .attribute("tests", cases.len())
        .attribute("failures", failures)
        .attribute("errors", errors);
    let suite = XmlElement::new("testsuite")
        .attribute("name", name)
        .attribute("tests", cases.len())
        .attribute("skipped", skipped)
        .attribute("errors", errors)
        .attribute("failures", failures);
    let document = root.children([describe(suite).children(cases)]).document();
    document
        .and_then(|xml| interrupt::defer(|| fs::write(path, xml)))
        .map_err(|error| Problem::Write(path.to_owned(), error))
}
