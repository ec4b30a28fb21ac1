//! The sources that a node has rejected.

use machine::WallTime;

use crate::observe::refused_sources::Refusal;

/// Encodes one line per entry, with tab-separated fields. Tabs and line ends inside fields are already escaped.
pub(super) fn write(refusals: &[Refusal]) -> String {
    let mut out = String::new();
    for refusal in refusals {
        let Refusal {
            source,
            rule,
            count,
            first_at,
            last_at,
            method,
            number,
            from,
            advice,
        } = refusal;
        let first_at = first_at.0;
        let last_at = last_at.0;
        out += &format!(
            "{source}\t{rule}\t{count}\t{first_at}\t{last_at}\t{method}\t{number}\t{from}\t{advice}\n"
        );
    }
    out
}

/// Decodes the lines. Extra fields from a newer release are ignored, and unreadable lines are skipped.
pub(super) fn read(bytes: &[u8]) -> Vec<Refusal> {
    let refusal = |line: &str| {
        let mut fields = line.split('\t');
        let mut field = || fields.next();
        Some(Refusal {
            source: field()?.parse().ok()?,
            rule: field()?.to_owned(),
            count: field()?.parse().ok()?,
            first_at: WallTime(field()?.parse().ok()?),
            last_at: WallTime(field()?.parse().ok()?),
            method: field()?.to_owned(),
            number: field()?.to_owned(),
            from: field()?.to_owned(),
            advice: field()?.to_owned(),
        })
    };
    String::from_utf8_lossy(bytes)
        .lines()
        .filter_map(refusal)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal() -> Refusal {
        Refusal {
            source: "2001:db8::7".parse().unwrap(),
            rule: "unknown_source".to_owned(),
            count: 3,
            first_at: WallTime(1_795_237_200_000),
            last_at: WallTime(1_795_237_260_000),
            method: "INVITE".to_owned(),
            number: String::new(),
            from: "a\\tb@example.org".to_owned(),
            advice: "no trunk admits it".to_owned(),
        }
    }

    #[test]
    fn refusals_read_back_and_a_torn_line_is_left_out() {
        let both = [
            refusal(),
            Refusal {
                count: 9,
                ..refusal()
            },
        ];
        let text = write(&both);
        assert_eq!(read(text.as_bytes()), both);
        let torn = text.replacen("\t3\t", "\tthree\t", 1);
        assert_eq!(read(torn.as_bytes()), both[1..]);
        assert_eq!(
            read(text.replace('\n', "\tmore\n").as_bytes()),
            both,
            "a newer release may add fields"
        );
    }
}
