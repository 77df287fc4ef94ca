//! The findings as JSON.

use serde_json::{Value, json};

use super::{Absent, Finding, Lead, Triage, Tried};

/// Adds the fields `causes` and `absent_findings` to the document of a search.
pub(crate) fn add(triage: &Triage<'_>, document: &mut Value) {
    document["causes"] = triage.findings.iter().map(finding).collect();
    document["absent_findings"] = triage.absent.iter().map(absent).collect();
}

fn lead(lead: &Lead<'_>) -> Value {
    json!({
        "signature": lead.short_signature, "full_signature": lead.signature, "failures": lead.failures,
        "seeds": lead.seeds, "likelier": lead.likelier,
    })
}

fn finding(finding: &Finding<'_>) -> Value {
    let needs_fault = match &finding.tried {
        Tried::WithoutFaults(experiment) => experiment.needs_fault(),
        Tried::Shrunk(diagnosis) => diagnosis.without_faults.needs_fault(),
        Tried::Nothing => None,
    };
    let confirmed = finding.diagnosis().filter(|diagnosis| diagnosis.is_confirmed).map(|diagnosis| {
        Vec::from_iter(diagnosis.faults.iter().map(|fault| fault.entry(&diagnosis.spec.node_names())))
    });
    json!({
        "scenario": finding.lead.scenario.name(), "findings": Vec::from_iter(finding.leads().map(lead)),
        "status": finding.status(), "needs_fault": needs_fault, "faults": confirmed,
        "replay": finding.replay().map(|path| path.to_string_lossy()),
    })
}

fn absent(absent: &Absent) -> Value {
    json!({
        "scenario": absent.scenario, "full_signature": absent.signature, "status": absent.status(),
        "replay": absent.replay.to_string_lossy(),
    })
}
