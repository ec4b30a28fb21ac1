//! The frame in which a node sends the others its own addresses: one line of text for each.

use trunk::Transport;

use crate::site::networks::Published;

/// The frame kind.
pub(crate) const ADDRESSES: u8 = 25;

pub(crate) fn write(addresses: &[Published]) -> Vec<u8> {
    let line = |address: &Published| match address {
        Published::Sip(transport, host, port) => format!("{transport} {host} {port}\n"),
        Published::Media(address, first, last) => format!("rtp {address} {first} {last}\n"),
    };
    let mut frame = vec![ADDRESSES];
    for address in addresses {
        frame.extend(line(address).into_bytes());
    }
    frame
}

/// Reads a frame without its kind. Lines of a newer release are skipped.
pub(crate) fn read(bytes: &[u8]) -> Vec<Published> {
    let read = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
        ["rtp", address, first, last] => Some(Published::Media(
            address.parse().ok()?,
            first.parse().ok()?,
            last.parse().ok()?,
        )),
        [word, host, port] => {
            let transport = [Transport::Udp, Transport::Tcp, Transport::Tls]
                .into_iter()
                .find(|transport| transport.to_string() == word)?;
            Some(Published::Sip(
                transport,
                host.to_owned(),
                port.parse().ok()?,
            ))
        }
        _ => None,
    };
    String::from_utf8_lossy(bytes)
        .lines()
        .filter_map(read)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_back_and_unknown_lines_skipped() {
        let all = [
            Published::Sip(Transport::Tls, "[2001:db8::1]".to_owned(), 5061),
            Published::Media("192.0.2.1".parse().unwrap(), 10_000, 20_000),
        ];
        let frame = write(&all);
        assert_eq!(
            &frame[1..],
            b"tls [2001:db8::1] 5061\nrtp 192.0.2.1 10000 20000\n"
        );
        assert_eq!(
            read(&[&frame[1..], b"quic host 1\nrtp x 1 2\n"].concat()),
            all
        );
    }
}
