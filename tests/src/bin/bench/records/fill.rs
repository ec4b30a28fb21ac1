//! A data directory with as many call detail records as are wanted: copies of one that a node has made, each with its own
//! number, call, caller, callee, trunk, tenant, outcome and time.

use std::fs::{self, File};
use std::future::Future;
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use machine::WallTime;
use serde_json::Value;

use crate::BenchError;

/// Call `n` of those that are made, as it can be looked for.
pub struct SyntheticCall(pub u64);

impl SyntheticCall {
    /// Its id.
    pub fn id(&self) -> String {
        format!("{:016}", 7_000_000_000_000_000 + self.0)
    }

    /// The Call-ID of the caller's leg.
    pub fn call_id(&self) -> String {
        format!("a-{}@pbx.test", self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// One of 100,000 customers' numbers.
    pub fn from(&self) -> String {
        format!("+31207{:06}", self.0 * 7_919 % 100_000)
    }

    /// One of 1,000,000 numbers.
    pub fn to(&self) -> String {
        format!("+49301{:06}", self.0 * 104_729 % 1_000_000)
    }

    /// One of 200 trunks.
    pub fn trunk(&self) -> String {
        format!("office-{}", self.0 * 7_919 % 100_000 % 200)
    }

    /// One of 40 tenants, each with five trunks.
    pub fn tenant(&self) -> String {
        format!("house-{}", self.0 * 7_919 % 100_000 % 40)
    }

    /// Its final status: 603 is rare.
    pub fn status(&self) -> u16 {
        match self.0 % 100 {
            50 if self.0 % 100_000 == 50 => 603,
            0..=69 => 200,
            70..=79 => 486,
            80..=89 => 487,
            90..=95 => 404,
            _ => 503,
        }
    }

    /// The end time, at ten calls a second.
    fn ended_at(&self) -> WallTime {
        WallTime(1_780_000_000_000 + self.0 as i64 * 100)
    }

    /// The fields in which this record differs from the first one, its template.
    fn fields(&self) -> [(&'static str, String); 11] {
        let text = |text: String| format!("\"{text}\"");
        [
            ("seq", self.0.to_string()),
            ("id", text(self.id())),
            ("call_id_a", text(self.call_id())),
            ("call_id_b", text(format!("b{}", self.call_id()))),
            ("tenant", text(self.tenant())),
            ("trunk", text(self.trunk())),
            ("from", text(self.from())),
            ("to", text(self.to())),
            (
                "started_at",
                text(WallTime(self.ended_at().0 - 60_000).to_rfc3339()),
            ),
            ("ended_at", text(self.ended_at().to_rfc3339())),
            ("sip_status", self.status().to_string()),
        ]
    }
}

/// A record, cut where its fields vary.
struct Template(Vec<String>);

impl Template {
    fn new(line: &str) -> Option<Template> {
        let record: Value = serde_json::from_str(line).ok()?;
        let mut pieces = Vec::new();
        let mut rest = line;
        for (name, _) in SyntheticCall(1).fields() {
            let begin = format!("\"{name}\":");
            let at = rest.find(&begin)? + begin.len();
            let (piece, after) = rest.split_at(at);
            pieces.push(piece.to_owned());
            rest = after.strip_prefix(&record.get(name)?.to_string())?;
        }
        pieces.push(rest.to_owned());
        Some(Template(pieces))
    }

    fn write(&self, made: &SyntheticCall, out: &mut impl io::Write) -> io::Result<()> {
        let fields = made.fields();
        let mut values = fields.iter().map(|(_, value)| value.as_str());
        for piece in &self.0 {
            out.write_all(piece.as_bytes())?;
            out.write_all(values.next().unwrap_or_default().as_bytes())?;
        }
        Ok(())
    }
}

/// Replaces the records in a stopped node's directory with records 1 to `count`. Also builds their indexes, which a
/// node that carries calls does only slowly.
///
/// # Errors
/// When there is no record, or the directory can't be written.
pub fn fill(directory: &Path, count: u64) -> Result<(), BenchError> {
    let system = |what| move |error| BenchError::System { what, error };
    let first = directory.join(name(1));
    let text = fs::read_to_string(&first).map_err(system("reading the first record"))?;
    let template = text
        .split_inclusive('\n')
        .next()
        .and_then(Template::new)
        .ok_or_else(|| BenchError::System {
            what: "the first record",
            error: io::ErrorKind::InvalidData.into(),
        })?;
    write(directory, &template, count).map_err(system("writing records"))?;
    let disk =
        node::disk::FileDisk::open(directory).map_err(system("opening the data directory"))?;
    let projection = cluster::Projection::open(Arc::new(disk), FILE_LEN);
    let projection = block_on(projection).map_err(|error| BenchError::System {
        what: "opening the records",
        error: io::Error::other(error.to_string()),
    })?;
    while projection.index_next() {
        // The disk's own thread still writes the last one.
        std::thread::yield_now();
    }
    Ok(())
}

fn write(directory: &Path, template: &Template, count: u64) -> io::Result<()> {
    let mut written = FILE_LEN;
    let mut out = None::<BufWriter<File>>;
    let mut line = Vec::new();
    for number in 1..=count {
        if written >= FILE_LEN {
            if let Some(mut full) = out.take() {
                full.flush()?;
            }
            out = Some(BufWriter::with_capacity(
                1 << 20,
                File::create(directory.join(name(number)))?,
            ));
            written = 0;
        }
        line.clear();
        template.write(&SyntheticCall(number), &mut line)?;
        written += line.len() as u64;
        if let Some(out) = &mut out {
            out.write_all(&line)?;
        }
    }
    out.map_or(Ok(()), |mut out| out.flush())
}

/// As a node names them.
fn name(first: u64) -> PathBuf {
    format!("cdrs-{first:012}.jsonl").into()
}

/// Waits for what a disk's thread does.
fn block_on<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    loop {
        if let Poll::Ready(done) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return done;
        }
        std::thread::yield_now();
    }
}

/// The size of a node's files.
const FILE_LEN: u64 = 32 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_differs_in_what_varies_and_in_nothing_else() {
        let line = "{\"seq\":1,\"id\":\"x\",\"linked_id\":null,\"call_id_a\":\"a\",\"call_id_b\":null,\"tenant\":null,\"trunk\":\"t\",\
                    \"from\":\"1\",\"to\":\"2\",\"started_at\":\"s\",\"ended_at\":\"e\",\"sip_status\":200,\"reason\":\"OK\"}\n";
        let mut copy = Vec::new();
        Template::new(line)
            .unwrap()
            .write(&SyntheticCall(70), &mut copy)
            .unwrap();
        let copy: Value = serde_json::from_slice(&copy).unwrap();
        assert_eq!(
            (&copy["seq"], &copy["reason"], &copy["sip_status"]),
            (&70.into(), &"OK".into(), &486.into())
        );
        assert_eq!(
            (&copy["trunk"], &copy["linked_id"]),
            (&"office-130".into(), &Value::Null)
        );
    }
}
