//! Operations as HTTP/1.1 requests (RFC 9112), from the scenario's templates.
//!
//! A key is missing if the status is 404, or if the response has nothing at the JSON path `result`. The statuses 409
//! and 412 mean that a `cas` did not swap. After any other error, the outcome is unknown.

use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use contract::kv::{Op, Ret};
use contract::{Bytes, NodeId};
use serde_json::Value;

use super::session::{OperationError, OperationResult, excerpt};
use super::{Protocol, tcp};
use crate::nodes::connection::Connection;
use crate::nodes::deployment::Deployment;
use crate::nodes::expansion::Expander;
use crate::nodes::response::{self, ResponseError};
use crate::template::REQUEST_PLACEHOLDERS;
use harness::client::Failure;
use harness::spec::{ClientSpec, HttpRequest, RunSpec};

pub(super) fn open(deployment: &Rc<Deployment>, spec: &RunSpec, client: &ClientSpec) -> Rc<dyn Protocol> {
    let shared = Rc::clone(deployment);
    let client = client.clone();
    tcp::open(deployment, spec, client.port, async move |connection, node, op| {
        perform(connection, &shared.expander, &client, node, op).await
    })
}

async fn perform(
    connection: &mut Connection,
    expander: &Expander,
    client: &ClientSpec,
    node: NodeId,
    op: &Op,
) -> OperationResult {
    let name = if matches!(op, Op::Cas { expected: None, .. }) { "create" } else { op.name() };
    let template =
        client.requests.get(name).ok_or_else(|| bad(format!("the client has no request `{name}`")))?;
    connection.send(request(expander, client, template, node, op).as_bytes()).await?;
    let (status, body) = response::read(connection).await.map_err(|error| match error {
        ResponseError::Io(error) => error.into(),
        ResponseError::NoHttp(bytes) => bad(format!("`{}` is not HTTP", excerpt(&bytes))),
        ResponseError::NoChunkSize(line) => {
            bad(format!("`{}` is not the size of a chunk", excerpt(line.as_bytes())))
        }
    })?;
    match (status, op) {
        (200..300, Op::Put { .. } | Op::Append { .. } | Op::Delete { .. }) | (404, Op::Delete { .. }) => {
            Ok(Ret::Done)
        }
        (200..300, Op::Cas { .. }) if template.result.is_none() => Ok(Ret::Swapped(true)),
        // Some servers leave out a field that is false.
        (200..300, Op::Cas { .. }) => match result(template, &body)? {
            Value::Null | Value::Bool(false) => Ok(Ret::Swapped(false)),
            Value::Bool(true) => Ok(Ret::Swapped(true)),
            other => Err(bad(format!("its result is {other}, and not true or false"))),
        },
        (200..300, _) => match result(template, &body)? {
            Value::Null => Ok(Ret::Value(None)),
            Value::String(text) if client.is_base64 => {
                let bytes = BASE64_STANDARD
                    .decode(&text)
                    .map_err(|_| bad(format!("`{}` is not Base64", excerpt(text.as_bytes()))))?;
                Ok(Ret::Value(Some(bytes.into())))
            }
            Value::String(text) => Ok(Ret::Value(Some(text.into_bytes().into()))),
            other => {
                Err(bad(format!("its result is {}, and not a string", excerpt(other.to_string().as_bytes()))))
            }
        },
        (404, Op::Get { .. }) => Ok(Ret::Value(None)),
        (404 | 409 | 412, Op::Cas { .. }) => Ok(Ret::Swapped(false)),
        _ => Err(Failure::unknown(format!("status {status}: {}", excerpt(&body))).into()),
    }
}

fn bad(why: String) -> OperationError {
    OperationError::BadAnswer(why)
}

/// Percent-encodes all but the unreserved characters (RFC 3986, section 2.3).
fn for_url(text: &str) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~".contains(byte);
    text.bytes()
        .map(|byte| if is_plain(&byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn for_json(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

fn request(
    expander: &Expander,
    client: &ClientSpec,
    template: &HttpRequest,
    node: NodeId,
    op: &Op,
) -> String {
    let values: [Option<&Bytes>; 3] = match op {
        Op::Get { key } | Op::Delete { key } | Op::Scan { from: key, .. } => [Some(key), None, None],
        Op::Put { key, value } | Op::Append { key, value } | Op::Decide { key, value } => {
            [Some(key), Some(value), None]
        }
        Op::Cas { key, expected, value } => [Some(key), Some(value), expected.as_ref()],
    };
    let values = values.map(|bytes| bytes.map_or(&[][..], |bytes| bytes));
    let values = values.map(|bytes| {
        if client.is_base64 {
            BASE64_STANDARD.encode(bytes)
        } else {
            String::from_utf8_lossy(bytes).into_owned()
        }
    });
    let fill = |text: &str, escape: fn(&str) -> String| {
        expander.text(
            text,
            node,
            &Vec::from_iter(REQUEST_PLACEHOLDERS.into_iter().zip(values.iter().map(|it| escape(it)))),
        )
    };
    // The template's shape tells how values must be escaped. A brace before a letter opens a placeholder.
    let start = template.body.trim_start();
    let is_json = start.starts_with(['[', '"'])
        || start.starts_with('{') && !start[1..].starts_with(char::is_alphabetic);
    let (content_type, escape): (_, fn(&str) -> String) = match start {
        _ if is_json => ("application/json", for_json),
        _ if start.contains('=') => ("application/x-www-form-urlencoded", for_url),
        _ => ("text/plain", str::to_owned),
    };
    let body = fill(&template.body, escape);
    let usual = [
        ("Host", format!("{}:{}", expander.names.of(node), client.port)),
        ("Content-Type", content_type.to_owned()),
    ];
    let usual = usual
        .into_iter()
        .filter(|(name, _)| !client.headers.keys().any(|given| given.eq_ignore_ascii_case(name)));
    let given = client.headers.iter().map(|(name, value)| (name.as_str(), expander.text(value, node, &[])));
    let headers: String = usual.chain(given).map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    format!(
        "{} HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        fill(&template.request, for_url),
        body.len()
    )
}

/// The value at the template's JSON path, or else the body as a string. A path that leads nowhere gives null.
fn result(template: &HttpRequest, body: &[u8]) -> Result<Value, OperationError> {
    let Some(path) = &template.result else { return Ok(String::from_utf8_lossy(body).into()) };
    let document: Value =
        serde_json::from_slice(body).map_err(|_| bad(format!("`{}` is not JSON", excerpt(body))))?;
    let steps = path.trim_start_matches('$').split(['.', '[', ']']).filter(|step| !step.is_empty());
    let found = steps.into_iter().try_fold(&document, |value, step| {
        value.get(step).or_else(|| value.get(step.parse::<usize>().ok()?))
    });
    Ok(found.cloned().unwrap_or_default())
}
