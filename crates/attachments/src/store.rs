//! The storage of recordings: objects with names, in a directory or in an S3 bucket.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;

use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Credentials, S3Action as _, UrlStyle};

use crate::names::TEMPORARY;

/// A storage that all nodes share. Its methods block.
pub trait Store: Send + Sync {
    /// Stores an object of `length` bytes, whole or not at all.
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()>;
    /// An object with its length; `None` if there is none.
    fn get(&self, name: &str) -> io::Result<Option<(Box<dyn Read + Send>, u64)>>;
    /// The names of the objects and folders in a folder, which is empty or ends with `/`, as do those of folders.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;
    /// Deletes an object, if there is one.
    fn delete(&self, name: &str) -> io::Result<()>;
}

/// A directory.
pub struct Directory(pub PathBuf);

impl Store for Directory {
    fn put(&self, name: &str, body: &mut dyn Read, _: u64) -> io::Result<()> {
        let path = self.0.join(name);
        let folder = path.parent().unwrap_or(&self.0);
        fs::create_dir_all(folder)?;
        // Retention recognises this name if the node dies before the rename.
        let prefix = format!("{}.", name.rsplit('/').next().unwrap_or_default());
        let mut file = tempfile::Builder::new().prefix(&prefix).suffix(TEMPORARY).tempfile_in(folder)?;
        io::copy(body, &mut file)?;
        // Nodes may run as different users of one group.
        file.as_file().set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o640))?;
        file.as_file().sync_data()?;
        file.persist(&path).map(drop).map_err(|error| error.error)
    }

    fn get(&self, name: &str) -> io::Result<Option<(Box<dyn Read + Send>, u64)>> {
        let Some(file) = found(File::open(self.0.join(name)))? else { return Ok(None) };
        let length = file.metadata()?.len();
        Ok(Some((Box::new(file), length)))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let name = |entry: fs::DirEntry| {
            Ok(format!(
                "{folder}{}{}",
                entry.file_name().to_string_lossy(),
                if entry.file_type()?.is_dir() { "/" } else { "" }
            ))
        };
        found(fs::read_dir(self.0.join(folder)))?.into_iter().flatten().map(|entry| name(entry?)).collect()
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        found(fs::remove_file(self.0.join(name)))?;
        // Empty folders go too. Those at the top stay while other calls write there.
        let mut folders = std::path::Path::new(name)
            .ancestors()
            .skip(1)
            .filter(|it| !["", "parts"].map(std::path::Path::new).contains(it));
        let _ = folders.try_for_each(|it| fs::remove_dir(self.0.join(it)));
        Ok(())
    }
}

fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result
        .map(Some)
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(None) } else { Err(error) })
}

/// A bucket of an S3-compatible server.
pub struct Bucket {
    bucket: rusty_s3::Bucket,
    credentials: Credentials,
    agent: ureq::Agent,
}

impl Bucket {
    /// The time allowed for storing `length` bytes. A long recording gets a second for each 100 kB.
    pub const fn put_timeout(length: u64) -> Duration {
        Duration::from_secs(5 + length / 100_000)
    }

    /// The bucket at `https://HOST/BUCKET`. `keys` has the access key id and the secret key, separated by white space.
    ///
    /// # Errors
    /// The URL or the keys are not of that form.
    pub fn new(url: &str, region: &str, keys: &str, agent: ureq::Agent) -> Result<Bucket, &'static str> {
        const FORM: &str = "recording.s3 must be https://HOST/BUCKET";
        let (endpoint, name) = url.trim_end_matches('/').rsplit_once('/').ok_or(FORM)?;
        let endpoint = format!("{endpoint}/").parse().map_err(|_| FORM)?;
        let bucket = rusty_s3::Bucket::new(endpoint, UrlStyle::Path, name.to_owned(), region.to_owned())
            .map_err(|_| FORM)?;
        let [id, secret] = keys.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(
                "recording.s3_key_file must have the access key id and the secret key, each on a line",
            );
        };
        Ok(Bucket { bucket, credentials: Credentials::new(id, secret), agent })
    }
}

impl Store for Bucket {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        let url = self.bucket.put_object(Some(&self.credentials), name).sign(VALID);
        let request =
            self.agent.put(url.as_str()).config().timeout_global(Some(Bucket::put_timeout(length))).build();
        checked(request.header("Content-Length", length).send(ureq::SendBody::from_reader(body))).map(drop)
    }

    fn get(&self, name: &str) -> io::Result<Option<(Box<dyn Read + Send>, u64)>> {
        let url = self.bucket.get_object(Some(&self.credentials), name).sign(VALID);
        let request = self
            .agent
            .get(url.as_str())
            .config()
            .timeout_global(Some(VALID))
            .timeout_recv_response(Some(VALID))
            .build();
        Ok(found(checked(request.call()))?.map(|body| {
            let length = body.content_length().unwrap_or(0);
            (Box::new(body.into_reader()) as Box<dyn Read + Send>, length)
        }))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let (mut names, mut action) = (Vec::new(), self.bucket.list_objects_v2(Some(&self.credentials)));
        action.with_prefix(folder);
        action.with_delimiter("/");
        loop {
            let xml = checked(self.agent.get(action.sign(VALID).as_str()).call())?
                .read_to_string()
                .map_err(io::Error::other)?;
            let page = ListObjectsV2::parse_response(&xml).map_err(io::Error::other)?;
            let all = page
                .contents
                .into_iter()
                .map(|it| it.key)
                .chain(page.common_prefixes.into_iter().map(|it| it.prefix));
            // The names were asked for URL-encoded.
            names.extend(all.map(|it| String::from_utf8_lossy(&sip::decode(it.as_bytes())).into_owned()));
            let Some(token) = page.next_continuation_token.filter(|it| !it.is_empty()) else {
                return Ok(names);
            };
            action.with_continuation_token(token);
        }
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        let url = self.bucket.delete_object(Some(&self.credentials), name).sign(VALID);
        found(checked(self.agent.delete(url.as_str()).call())).map(drop)
    }
}

fn checked(response: Result<ureq::http::Response<ureq::Body>, ureq::Error>) -> io::Result<ureq::Body> {
    let response = response.map_err(ureq::Error::into_io)?;
    let kind = if response.status() == 404 { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
    if response.status().is_success() {
        Ok(response.into_body())
    } else {
        Err(io::Error::new(kind, format!("S3 answered {}", response.status())))
    }
}

/// The life of a signature.
const VALID: Duration = Duration::from_secs(600);
