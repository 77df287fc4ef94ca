//! An HTTP server with a thread for each connection.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

/// Takes the method, the key and the body. Returns the answer's body, or `None` for a missing key.
pub type Handler = fn(&str, &str, &str) -> Option<String>;

pub fn is_fixed() -> bool {
    std::env::args().any(|argument| argument == "fixed")
}

pub fn listen(handle: Handler) -> io::Result<()> {
    for stream in TcpListener::bind("0.0.0.0:8080")?.incoming() {
        std::thread::spawn(move || serve(&stream?, handle));
    }
    Ok(())
}

fn serve(mut stream: &TcpStream, handle: Handler) -> io::Result<()> {
    let mut input = BufReader::new(stream);
    loop {
        let lines = input.by_ref().lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let Some(request) = head.first() else { return Ok(()) };
        let words = Vec::from_iter(request.split(' '));
        let length = |line: &String| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok();
        let mut body = String::new();
        input.by_ref().take(head.iter().find_map(length).unwrap_or(0)).read_to_string(&mut body)?;
        let answer = match handle(words[0], words[1], &body) {
            Some(value) => format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{value}", value.len()),
            None => "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n".to_owned(),
        };
        stream.write_all(answer.as_bytes())?;
    }
}
