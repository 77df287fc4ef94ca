//! Points to the key `clock.start` when a program finds a certificate too new or too old for the simulated date.

use std::cell::RefCell;

use harness::report::{Ending, GuestReport};
use harness::text::shown;
use harness::{RunResult, RunSpec};
use timeline::{Sentence, sentence};

/// The complaints of libraries, with only their letters and in lower case. The test below has their real wording.
const COMPLAINTS: [&str; 17] = [
    "certexpired",
    "certhasexpired",
    "certificateexpired",
    "certificatehasexpired",
    "certificateisexpired",
    "dateverifyfailed",
    "expirationdatehaspassed",
    "expiredcertificate",
    "hasnotyetbeenactivated",
    "notactivatedyet",
    "nottimevalid",
    "notvalidyet",
    "notyetactivated",
    "notyetvalid",
    "validitycheckfailed",
    "validityhasexpired",
    "validitystartsinthefuture",
];

fn is_complaint(line: &str) -> bool {
    // Tokens and leases expire too. This test also spares most lines the copy.
    if !["cert", "Cert", "CERT", "PKIX"].iter().any(|word| line.contains(word)) {
        return false;
    }
    let mut letters = line.to_ascii_lowercase();
    letters.retain(|letter| letter.is_ascii_alphabetic());
    COMPLAINTS.iter().any(|complaint| letters.contains(complaint))
}

/// Keeps a line of a program if it is the run's first complaint.
pub(super) fn note_line(report: &RefCell<GuestReport>, line: &str) {
    if is_complaint(line) {
        report.borrow_mut().certificate_error.get_or_insert_with(|| shown(line));
    }
}

/// Adds the hint to a run that has failed, or is undecided. It decides nothing: the complaint may be the bug.
pub(crate) fn add_hint(spec: &RunSpec, result: &mut RunResult) {
    let Some(line) = result.guests.as_ref().and_then(|guests| guests.certificate_error.as_ref()) else {
        return;
    };
    let complaint =
        sentence!("a program refused a certificate's dates: {line}", line = Sentence::quote(line));
    let remedy = match spec.settings.start_date {
        Some(_) => "set `clock.start` to a date on which the certificate is valid",
        None => {
            "clocks start in November 2023; set `clock.start` to a date on which the certificate is valid"
        }
    };
    match &mut result.ending {
        Ending::Violation(violation) => violation.add_all([complaint, remedy.into()]),
        Ending::Undecided(why) => *why += &format!("\n  {complaint}\n  {remedy}"),
        _ => return,
    }
    result.report.verdict = result.ending.clone().into();
}

#[cfg(test)]
mod tests {
    use super::is_complaint;

    #[test]
    fn only_complaints_about_the_dates_of_certificates_count() {
        let complaints = [
            // OpenSSL, as Python, Node and curl quote it.
            "[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: certificate is not yet valid (_ssl.c:992)",
            "curl: (60) SSL certificate problem: certificate has expired",
            "ssl3_read_bytes:sslv3 alert certificate expired",
            "  code: 'CERT_NOT_YET_VALID'",
            "  code: 'CERT_HAS_EXPIRED'",
            // Go
            "x509: certificate has expired or is not yet valid: current time 2023-11-14T22:13:20Z is before",
            "remote error: tls: expired certificate",
            // Java
            "java.security.cert.CertificateNotYetValidException: NotBefore: Tue Jan 05 02:00:00 UTC 2027",
            "java.security.cert.CertificateExpiredException: NotAfter: Tue Jan 05 02:00:00 UTC 2021",
            "PKIX path validation failed: java.security.cert.CertPathValidatorException: validity check failed",
            // rustls
            "invalid peer certificate: certificate not valid yet: verification time 1700000000 (UNIX)",
            "invalid peer certificate: Expired",
            "InvalidCertificate(NotValidYet)",
            // GnuTLS, and its users curl and Wget.
            "The certificate chain uses not yet valid certificate.",
            "The certificate chain uses expired certificate.",
            "server certificate not activated yet.",
            "server certificate expiration date has passed.",
            "The certificate has not yet been activated",
            // Erlang and .NET
            "{bad_cert,cert_expired}",
            "The remote certificate is invalid because of errors in the certificate chain: NotTimeValid",
        ];
        for line in complaints {
            assert!(is_complaint(line), "{line}");
        }
        for line in [
            "the token is not yet valid",
            "uncertain: the lease has expired",
            "certificate expires in 9 days",
        ] {
            assert!(!is_complaint(line), "{line}");
        }
    }
}
