//! SDP for captures with decrypted media.
//!
//! A capture with a call's audio contains plain RTP, whatever was on the wire. Next to SDP that describes SRTP,
//! Wireshark would treat it as ciphertext.

use memchr::memmem;

use crate::mask::head_end;

/// Rewrites a message that describes SRTP as plain RTP: profiles lose their `S` (RFC 3711 §12), and key lines get an
/// unknown attribute name. The length is preserved, so Content-Length stays valid.
pub fn in_clear(message: &[u8]) -> Option<Vec<u8>> {
    let head = head_end(message)?;
    memmem::find(message.get(head..)?, b"a=crypto:")?;
    let (head, body) = message.split_at_checked(head)?;
    let mut out = head.to_vec();
    let mut removed_bytes = 0;
    for line in body.split_inclusive(|byte| *byte == b'\n') {
        let end = line
            .iter()
            .rposition(|byte| !matches!(byte, b'\r' | b'\n'))
            .map_or(0, |at| at + 1);
        let (text, end) = line.split_at(end);
        let secured = if text.starts_with(b"m=") {
            memmem::find(text, b" RTP/SAVP")
        } else {
            None
        };
        if let Some((before, after)) = secured.and_then(|at| text.split_at_checked(at + SAVP_AT)) {
            out.extend_from_slice(before);
            out.extend_from_slice(after.get(1..).unwrap_or_default());
            removed_bytes += 1;
        } else if let Some(rest) = text.strip_prefix(b"a=crypto:") {
            out.extend_from_slice(b"a=masked:");
            out.extend_from_slice(rest);
            out.resize(out.len() + std::mem::take(&mut removed_bytes), b'*');
        } else {
            out.extend_from_slice(text);
        }
        out.extend_from_slice(end);
    }
    // Restore the length if the last stream is refused, and so has no key line to pad.
    out.resize(message.len(), b'\n');
    Some(out)
}

const SAVP_AT: usize = " RTP/".len();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn srtp_sdp_becomes_plain_rtp_of_the_same_length() {
        let secured = "INVITE sip:b@b SIP/2.0\r\nContent-Length: 9\r\n\r\nv=0\r\nm=audio 4000 RTP/SAVP 8\r\n\
                       a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:****\r\na=crypto:2 x inline:*\r\na=sendrecv\r\n\
                       m=audio 0 RTP/SAVPF 8\r\n";
        let expected = "INVITE sip:b@b SIP/2.0\r\nContent-Length: 9\r\n\r\nv=0\r\nm=audio 4000 RTP/AVP 8\r\n\
                        a=masked:1 AES_CM_128_HMAC_SHA1_80 inline:*****\r\na=masked:2 x inline:*\r\na=sendrecv\r\n\
                        m=audio 0 RTP/AVPF 8\r\n\n";
        let clear =
            in_clear(secured.as_bytes()).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        assert_eq!(clear.as_deref(), Some(expected));
        assert_eq!(expected.len(), secured.len());
    }

    #[test]
    fn plain_sdp_is_unchanged() {
        for text in [
            "",
            "\r\n\r\n",
            "BYE sip:b SIP/2.0\r\n\r\n",
            "X: a=crypto:\r\n\r\nm=audio 1 RTP/AVP 8\r\n",
        ] {
            assert_eq!(in_clear(text.as_bytes()), None, "{text}");
        }
    }
}
