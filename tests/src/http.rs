//! A minimal HTTP client for a node's API: one request per connection (RFC 9112).

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::wait;

/// An HTTP response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body, decoded from chunks where it came in chunks.
    pub body: String,
}

/// Sends a request without a body and reads the answer.
///
/// # Errors
/// When the node is unreachable or the response is not HTTP.
pub fn get(address: SocketAddr, path: &str) -> io::Result<Response> {
    request(address, "GET", path, "")
}

/// As [`get`], for a node that may be paused: it gives up after a few seconds.
///
/// # Errors
/// As [`get`], and on timeout.
pub fn try_get(address: SocketAddr, path: &str) -> io::Result<Response> {
    exchange(address, "GET", path, "", "", Duration::from_secs(3))
}

/// As [`get`], for a body that is no text. Returns the status and the body.
///
/// # Errors
/// As [`get`].
pub fn get_bytes(address: SocketAddr, path: &str) -> io::Result<(u16, Vec<u8>)> {
    let response = transfer(address, "GET", path, "", "", wait::DEADLINE)?;
    parse_bytes(&response).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// Sends a request and reads the answer to its end.
///
/// # Errors
/// When the node is unreachable or the response is not HTTP.
pub fn request(address: SocketAddr, method: &str, path: &str, body: &str) -> io::Result<Response> {
    request_with(address, method, path, "", body)
}

/// The same with further header lines, each ending in CRLF.
///
/// # Errors
/// When the node is unreachable or the response is not HTTP.
pub fn request_with(
    address: SocketAddr,
    method: &str,
    path: &str,
    lines: &str,
    body: &str,
) -> io::Result<Response> {
    exchange(address, method, path, lines, body, wait::DEADLINE)
}

fn exchange(
    address: SocketAddr,
    method: &str,
    path: &str,
    lines: &str,
    body: &str,
    timeout: Duration,
) -> io::Result<Response> {
    let response = transfer(address, method, path, lines, body, timeout)?;
    parse(&response).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

fn transfer(
    address: SocketAddr,
    method: &str,
    path: &str,
    lines: &str,
    body: &str,
    timeout: Duration,
) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{lines}Content-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes())?;
    stream.write_all(body.as_bytes())?;
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn parse(bytes: &[u8]) -> Option<Response> {
    let (status, body) = parse_bytes(bytes)?;
    Some(Response {
        status,
        body: String::from_utf8_lossy(&body).into_owned(),
    })
}

fn parse_bytes(bytes: &[u8]) -> Option<(u16, Vec<u8>)> {
    let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
    let head = String::from_utf8_lossy(bytes.get(..end)?).to_ascii_lowercase();
    let status = head.split(' ').nth(1)?.parse().ok()?;
    let body = bytes.get(end + 4..)?;
    let body = if head.contains("transfer-encoding: chunked") {
        unchunk(body)?
    } else {
        body.to_vec()
    };
    Some((status, body))
}

fn unchunk(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line = rest.windows(2).position(|window| window == b"\r\n")?;
        let size = String::from_utf8_lossy(rest.get(..line)?).into_owned();
        let size = usize::from_str_radix(size.split(';').next()?.trim(), 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.extend_from_slice(rest.get(line + 2..line + 2 + size)?);
        rest = rest.get(line + 4 + size..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_response_is_read() {
        let answer = parse(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").expect("an answer");
        assert_eq!(
            answer,
            Response {
                status: 200,
                body: "ok".to_owned()
            }
        );
    }

    #[test]
    fn chunks_are_joined() {
        let bytes =
            b"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1;x=y\r\nc\r\n0\r\n\r\n";
        let answer = parse(bytes).expect("an answer");
        assert_eq!(
            answer,
            Response {
                status: 503,
                body: "abc".to_owned()
            }
        );
    }
}
