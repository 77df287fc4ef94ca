//! Rules about single answers: echoes and unique ids.

use std::collections::BTreeMap;

use super::exchange::Exchange;
use crate::explain::short;
use crate::formats::{FormatError, Kind, Recording};
use crate::judge::Verdict;

/// Each request must get its payload back, unless its outcome is unknown.
/// Maelstrom records the whole reply, with the payload in the field `echo`.
pub(super) fn judge_echoes(_: &Recording, exchanges: &[Exchange<'_>]) -> Result<Verdict, FormatError> {
    for echo in exchanges {
        echo.require(&["echo"])?;
        let sent = &echo.call.value;
        match echo.answer() {
            Some(answer) if answer == sent || answer.get("echo") == Some(sent) => {}
            Some(answer) => {
                return Ok(echo.breaks(("echo", "changed"), &format!("returned {}", short(answer)), &[]));
            }
            None if echo.outcome() == Kind::Fail => {
                return Ok(echo.breaks(("echo", "refused"), "was refused", &[]));
            }
            None => {}
        }
    }
    Ok(Verdict::Ok)
}

pub(super) fn judge_ids(_: &Recording, exchanges: &[Exchange<'_>]) -> Result<Verdict, FormatError> {
    let mut owners = BTreeMap::new();
    for request in exchanges {
        request.require(&["generate"])?;
        let Some(id) = request.answer() else { continue };
        if let Some(first) = owners.insert(id.to_string(), request) {
            let claim = format!("returned {}, and so did {}", short(id), first.named());
            return Ok(request.breaks(("unique-ids", "duplicate"), &claim, &[first]));
        }
    }
    Ok(Verdict::Ok)
}
