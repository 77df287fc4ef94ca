//! HTTP/1 in words (RFC 9112).

use httparse::{EMPTY_HEADER, Header, Request, Response, Status, parse_chunk_size};

use super::decoder::Decoded;
use super::text;

const HEADERS_MAX: usize = 100;
/// These headers say whether a request may take effect. Others are noise, or hold credentials.
const SHOWN_HEADERS: [&str; 5] = ["idempotency-key", "x-request-id", "if-match", "if-none-match", "etag"];

pub(super) fn request(bytes: &[u8]) -> Option<Decoded> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut request = Request::new(&mut headers);
    let Ok(Status::Complete(head)) = request.parse(bytes) else { return None };
    let (length, body) = framed_body(request.headers, &bytes[head..]).unwrap_or_default();
    Some((head + length, words(format!("{} {}", request.method?, request.path?), request.headers, &body)))
}

pub(super) fn response(bytes: &[u8]) -> Option<Decoded> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut response = Response::new(&mut headers);
    let Ok(Status::Complete(head)) = response.parse(bytes) else { return None };
    let rest = &bytes[head..];
    // The response to HEAD states a length, but has no body.
    let (length, body) = if response.code? < 200 || rest.starts_with(b"HTTP/1.") {
        (0, Vec::new())
    } else {
        framed_body(response.headers, rest).unwrap_or_else(|| (rest.len(), rest.to_vec()))
    };
    Some((head + length, words(format!("{} {}", response.code?, response.reason?), response.headers, &body)))
}

fn header<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a str> {
    str::from_utf8(headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?.value).ok()
}

/// As much of a body as `rest` holds, with its length on the wire. `None` if no header says where it ends (§6.3).
fn framed_body(headers: &[Header<'_>], rest: &[u8]) -> Option<(usize, Vec<u8>)> {
    if header(headers, "transfer-encoding").is_none() {
        let length = rest.len().min(header(headers, "content-length")?.parse().ok()?);
        return Some((length, rest[..length].to_vec()));
    }
    let mut body = Vec::new();
    let mut length = 0;
    while let Ok(Status::Complete((head, size))) = parse_chunk_size(&rest[length..]) {
        let Some(chunk) = rest[length + head..].get(..size as usize) else { break };
        body.extend_from_slice(chunk);
        length = rest.len().min(length + head + chunk.len() + "\r\n".len());
        if chunk.is_empty() {
            break;
        }
    }
    Some((length, body))
}

fn words(start: String, headers: &[Header<'_>], body: &[u8]) -> String {
    let mut parts = vec![start];
    parts.extend(
        SHOWN_HEADERS.iter().filter_map(|name| Some(format!("({name}: {})", header(headers, name)?))),
    );
    parts.extend((!body.is_empty()).then(|| text::of_bytes(body)));
    parts.join(" ")
}
