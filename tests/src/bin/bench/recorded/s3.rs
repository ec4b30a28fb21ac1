//! A mock of one S3 bucket that delays and counts its requests. It keeps only the length of audio, and returns zeros for it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tests::wait;

/// The server of the bucket `calls`. It listens until the process ends.
pub struct MockS3 {
    address: SocketAddr,
    bucket: Arc<Mutex<Bucket>>,
}

/// The requests so far.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    /// The methods of those that name a call, by its id.
    pub of_calls: BTreeMap<String, Vec<String>>,
    /// Those for the folder `.banyan`.
    pub probes: usize,
    /// The rest, such as searches for leftover parts.
    pub others: usize,
}

impl MockS3 {
    /// Listens on loopback.
    ///
    /// # Errors
    /// There is no port.
    pub fn start(delay: Duration) -> io::Result<MockS3> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mock = MockS3 {
            address: listener.local_addr()?,
            bucket: Arc::default(),
        };
        let bucket = mock.bucket.clone();
        thread::spawn(move || {
            // S3 has machines of its own, so its work must not take the nodes' CPU. The threads below inherit this.
            node::world::lower_thread_priority();
            for stream in listener.incoming().flatten() {
                let bucket = bucket.clone();
                thread::spawn(move || serve(&stream, &bucket, delay));
            }
        });
        Ok(mock)
    }

    /// The value of `recording.s3`.
    pub fn url(&self) -> String {
        format!("http://{}/calls", self.address)
    }

    /// The length of each object that has audio, by its key.
    pub fn audio_lengths(&self) -> BTreeMap<String, u64> {
        let bucket = lock(&self.bucket);
        let audio = bucket.objects.iter().filter(|(key, _)| is_audio(key));
        audio
            .map(|(key, object)| (key.clone(), object.length))
            .collect()
    }

    /// The requests so far.
    pub fn requests(&self) -> Requests {
        lock(&self.bucket).requests.clone()
    }
}

#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Object>,
    /// The multipart uploads by their key, with the length of each part.
    uploads: BTreeMap<String, BTreeMap<String, u64>>,
    requests: Requests,
}

struct Object {
    length: u64,
    /// Empty for audio.
    content: Vec<u8>,
}

struct Request {
    method: String,
    key: String,
    query: BTreeMap<String, String>,
    /// By their names in lower case.
    fields: BTreeMap<String, String>,
    body: Object,
}

struct Response {
    status: u16,
    /// Further header lines.
    fields: String,
    /// Zeros follow its content, up to its length.
    body: Object,
}

fn serve(stream: &TcpStream, bucket: &Mutex<Bucket>, delay: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut reader = BufReader::with_capacity(64 << 10, stream);
    let mut writer = stream;
    loop {
        let request = Request::read(&mut reader)?;
        let is_head = request.method == "HEAD";
        wait::pass(delay);
        let Response {
            status,
            fields,
            body,
        } = lock(bucket).respond(request);
        let head = format!(
            "HTTP/1.1 {status} S3\r\nETag: \"1\"\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n{fields}Content-Length: {}\r\n\r\n",
            body.length
        );
        writer.write_all(head.as_bytes())?;
        if !is_head {
            io::copy(
                &mut body
                    .content
                    .as_slice()
                    .chain(io::repeat(0))
                    .take(body.length),
                &mut writer,
            )?;
        }
    }
}

impl Request {
    fn read(reader: &mut BufReader<&TcpStream>) -> io::Result<Request> {
        let mut head = String::new();
        while reader.read_line(&mut head)? > 2 {}
        let mut words = head.split(' ');
        let (Some(method), Some(target)) = (words.next(), words.next()) else {
            return Err(io::ErrorKind::UnexpectedEof.into());
        };
        let decode =
            |text: &str| String::from_utf8_lossy(&sip::decode(text.as_bytes())).into_owned();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let key = decode(path.trim_start_matches("/calls").trim_start_matches('/'));
        let pairs = query
            .split('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        let query = pairs
            .map(|(name, value)| (name.to_owned(), decode(value)))
            .collect();
        let lines = head.lines().filter_map(|line| line.split_once(": "));
        let fields: BTreeMap<String, String> = lines
            .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
            .collect();
        let length = fields
            .get("content-length")
            .and_then(|value| value.parse().ok())
            .unwrap_or(0);
        let mut content = Vec::new();
        let received = if is_audio(&key) {
            io::copy(&mut reader.take(length), &mut io::sink())?
        } else {
            io::copy(&mut reader.take(length), &mut content)?
        };
        if received < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(Request {
            method: method.to_owned(),
            key,
            query,
            fields,
            body: Object { length, content },
        })
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    /// The keys in the body of DeleteObjects.
    fn deleted_keys(&self) -> Vec<String> {
        if self.parameter("delete").is_none() {
            return Vec::new();
        }
        let text = String::from_utf8_lossy(&self.body.content);
        text.split("<Key>")
            .skip(1)
            .filter_map(|rest| Some(rest.split_once('<')?.0.to_owned()))
            .collect()
    }
}

impl Bucket {
    fn respond(&mut self, request: Request) -> Response {
        self.count(&request);
        let key = request.key.clone();
        match (
            request.method.as_str(),
            request.parameter("uploadId").is_some(),
        ) {
            ("GET", _) if key.is_empty() => self.list(
                request.parameter("prefix").unwrap_or_default(),
                request.parameter("delimiter").is_some(),
            ),
            ("GET" | "HEAD", _) => match self.objects.get(&key) {
                Some(object) => object.read(request.fields.get("range")),
                None => Response::xml(404, "<Error><Code>NoSuchKey</Code></Error>"),
            },
            ("PUT", false)
                if request.fields.contains_key("if-none-match")
                    && self.objects.contains_key(&key) =>
            {
                Response::xml(412, "<Error><Code>PreconditionFailed</Code></Error>")
            }
            ("PUT", false) => {
                self.objects.insert(key, request.body);
                Response::xml(200, "")
            }
            ("PUT", true) => {
                let part = request
                    .parameter("partNumber")
                    .unwrap_or_default()
                    .to_owned();
                self.uploads
                    .entry(key)
                    .or_default()
                    .insert(part, request.body.length);
                Response::xml(200, "")
            }
            ("POST", false) if key.is_empty() => {
                let mut deleted = String::new();
                for key in request.deleted_keys() {
                    self.objects.remove(&key);
                    let _ = write!(deleted, "<Deleted><Key>{key}</Key></Deleted>");
                }
                Response::xml(200, &format!("<DeleteResult>{deleted}</DeleteResult>"))
            }
            ("POST", false) => Response::xml(
                200,
                "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>",
            ),
            ("POST", true) => {
                let length = self.uploads.remove(&key).unwrap_or_default().values().sum();
                self.objects.insert(
                    key,
                    Object {
                        length,
                        content: Vec::new(),
                    },
                );
                Response::xml(
                    200,
                    "<CompleteMultipartUploadResult><ETag>\"1\"</ETag></CompleteMultipartUploadResult>",
                )
            }
            ("DELETE", false) => {
                self.objects.remove(&key);
                Response::xml(204, "")
            }
            ("DELETE", true) => {
                self.uploads.remove(&key);
                Response::xml(204, "")
            }
            _ => Response::xml(501, "<Error><Code>NotImplemented</Code></Error>"),
        }
    }

    fn count(&mut self, request: &Request) {
        let prefix = request.parameter("prefix");
        let subject = format!(
            "{} {} {}",
            request.key,
            prefix.unwrap_or_default(),
            request.deleted_keys().join(" ")
        );
        match subject
            .split(|letter: char| !letter.is_ascii_hexdigit())
            .find(|word| word.len() == 16)
        {
            Some(id) => {
                let method = if prefix.is_some() {
                    "LIST"
                } else {
                    &request.method
                };
                self.requests
                    .of_calls
                    .entry(id.to_owned())
                    .or_default()
                    .push(method.to_owned());
            }
            None if subject.contains(".banyan") => self.requests.probes += 1,
            None => self.requests.others += 1,
        }
    }

    fn list(&self, prefix: &str, has_delimiter: bool) -> Response {
        let mut objects = String::new();
        let mut folders = String::new();
        let mut last_folder = "";
        for (key, object) in self.objects.range(prefix.to_owned()..) {
            let Some(rest) = key.strip_prefix(prefix) else {
                break;
            };
            match rest.split_once('/') {
                Some((folder, _)) if has_delimiter => {
                    if folder != last_folder {
                        let _ = write!(
                            folders,
                            "<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"
                        );
                    }
                    last_folder = folder;
                }
                _ => {
                    let modified = "<LastModified>2026-01-01T00:00:00Z</LastModified>";
                    let _ = write!(
                        objects,
                        "<Contents><Key>{key}</Key><Size>{}</Size>{modified}</Contents>",
                        object.length
                    );
                }
            }
        }
        Response::xml(
            200,
            &format!("<ListBucketResult>{objects}{folders}</ListBucketResult>"),
        )
    }
}

impl Object {
    fn read(&self, range: Option<&String>) -> Response {
        let bounds = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-'));
        let Some((first, last)) = bounds.and_then(|(first, last)| {
            Some((first.parse::<u64>().ok()?, last.parse::<u64>().ok()?))
        }) else {
            let body = Object {
                length: self.length,
                content: self.content.clone(),
            };
            return Response {
                status: 200,
                fields: String::new(),
                body,
            };
        };
        let last = last.min(self.length.saturating_sub(1));
        let content = self
            .content
            .get(first as usize..)
            .unwrap_or_default()
            .to_vec();
        Response {
            status: 206,
            fields: format!("Content-Range: bytes {first}-{last}/{}\r\n", self.length),
            body: Object {
                length: (last + 1).saturating_sub(first),
                content,
            },
        }
    }
}

impl Response {
    fn xml(status: u16, text: &str) -> Response {
        Response {
            status,
            fields: String::new(),
            body: Object {
                length: text.len() as u64,
                content: text.into(),
            },
        }
    }
}

fn is_audio(key: &str) -> bool {
    key.starts_with("parts/") || key.ends_with(".wav") || key.ends_with(".opus")
}

fn lock(bucket: &Mutex<Bucket>) -> MutexGuard<'_, Bucket> {
    bucket.lock().unwrap_or_else(PoisonError::into_inner)
}
