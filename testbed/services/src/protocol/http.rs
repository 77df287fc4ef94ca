//! Operations as HTTP/1.1 requests (RFC 9112), from the scenario's templates.

use std::io::ErrorKind;
use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use contract::kv::{Op, Ret};
use contract::{Bytes, NodeId};
use serde_json::Value;

use super::connection::Connection;
use super::session::{OperationError, OperationResult, excerpt};
use super::{Protocol, tcp};
use crate::nodes::deployment::Deployment;
use crate::nodes::expansion::Expander;
use crate::template::REQUEST_PLACEHOLDERS;
use harness::client::Failure;
use harness::spec::{ClientSpec, HttpRequest, RunSpec};

const HEADERS_MAX: usize = 100;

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
    let (status, body) = response(connection).await?;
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

/// The status and the body of the next response. RFC 9112, section 6.3, gives the body's length.
async fn response(connection: &mut Connection) -> Result<(u16, Vec<u8>), OperationError> {
    loop {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let parsed = head
            .parse(&connection.unread)
            .map_err(|_| bad(format!("`{}` is not HTTP", excerpt(&connection.unread))))?;
        let httparse::Status::Complete(head_len) = parsed else {
            connection.fill().await?;
            continue;
        };
        let header = |name: &str| {
            let found = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            found.map(|header| String::from_utf8_lossy(header.value).trim().to_ascii_lowercase())
        };
        let (status, is_chunked) = (head.code.unwrap_or_default(), header("transfer-encoding").is_some());
        let len = header("content-length").and_then(|len| len.parse().ok());
        connection.is_closing =
            header("connection").map_or(head.version == Some(0), |value| value == "close");
        connection.take(head_len).await?;
        let body = match (status, len) {
            (100..200, _) => continue,
            (204 | 304, _) => Vec::new(),
            _ if is_chunked => chunks(connection).await?,
            (_, Some(len)) => connection.take(len).await?,
            (_, None) => loop {
                match connection.fill().await {
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                        break std::mem::take(&mut connection.unread);
                    }
                    filled => filled?,
                }
            },
        };
        return Ok((status, body));
    }
}

async fn chunks(connection: &mut Connection) -> Result<Vec<u8>, OperationError> {
    let mut body = Vec::new();
    loop {
        let line = connection.line().await?;
        let len = usize::from_str_radix(line.split(';').next().unwrap_or_default().trim(), 16);
        match len.map_err(|_| bad(format!("`{}` is not the size of a chunk", excerpt(line.as_bytes()))))? {
            0 => break,
            len => body.extend(connection.take(len).await?),
        }
        connection.line().await?;
    }
    // Trailers follow, up to an empty line.
    while !connection.line().await?.is_empty() {}
    Ok(body)
}
