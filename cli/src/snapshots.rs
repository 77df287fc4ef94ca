//! The snapshots that all searches of this process share.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::LazyLock;

use testbed::snapshots::Snapshots;

use crate::text::one_line;

static SNAPSHOTS: LazyLock<Snapshots> = LazyLock::new(|| {
    Snapshots::new(|reason| {
        let _ = writeln!(io::stderr(), "note        runs repeat their start-up, which is slower");
        let _ = writeln!(io::stderr(), "            {}", one_line(reason));
    })
});

/// `None` with `SEEDBED_SNAPSHOTS=off`.
pub(crate) fn shared() -> Option<&'static Snapshots> {
    let is_off = std::env::var_os("SEEDBED_SNAPSHOTS").is_some_and(|value| value == "off");
    (!is_off).then_some(&SNAPSHOTS)
}

/// Ends their processes.
pub(crate) fn close() {
    SNAPSHOTS.close();
}

/// Does the work of the server, if a search has started this process as that.
pub(crate) fn serve() -> Option<ExitCode> {
    let serve = || testbed::snapshots::serve().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    testbed::snapshots::is_server().then(serve)
}
