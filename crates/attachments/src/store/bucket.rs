//! An S3 bucket as the storage of recordings, through `object_store`.

use std::io::{self, Read};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use machine::WallTime;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{
    GetOptions, MultipartUpload, ObjectStore as _, ObjectStoreExt as _, PutMode, PutPayload,
    RetryConfig,
};
use thiserror::Error;
use ureq::http::Uri;

use super::http::BlockingClient;
use super::{Credentials, Object, Store};

/// A bucket of an S3-compatible server.
pub struct Bucket {
    pub(super) client: AmazonS3,
    /// The same, for servers that lack DeleteObjects.
    single_deletes: AmazonS3,
    /// The same without checksums, unless the settings decide about them.
    without_checksums: Option<AmazonS3>,
    /// Whether uploads use `without_checksums`.
    lacks_checksums: AtomicBool,
    /// Empty, or ends with `/`.
    prefix: String,
    /// Whether the server has rejected `If-None-Match` in a write.
    lacks_conditions: AtomicBool,
}

/// The `s3` keys of `[recording]`.
pub struct BucketSettings<'a> {
    /// `https://HOST/BUCKET`, or `https://BUCKET.HOST`.
    pub url: &'a str,
    /// The region that signatures name.
    pub region: &'a str,
    /// The folder that has all objects; empty for the whole bucket.
    pub prefix: &'a str,
    /// The source of the keys.
    pub credentials: Credentials<'a>,
    /// `AES256`, or the id of a KMS key.
    pub encryption: Option<&'a str>,
    /// Whether uploads have `x-amz-checksum-sha256`; `None`: unless the server rejects it.
    pub sends_checksum: Option<bool>,
}

/// Why the settings of a bucket can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BucketError {
    /// The URL has neither form.
    #[error("recording.s3 must be https://HOST/BUCKET or https://BUCKET.HOST")]
    Url,
    /// The prefix is no path.
    #[error(
        "recording.s3_prefix must be a path such as banyan/calls, without empty names, `.` or `..`"
    )]
    Prefix,
    /// The file of keys can't be read.
    #[error("recording.s3_key_file {}: {}", .0.display(), .1)]
    KeyFile(PathBuf, io::Error),
    /// The file of keys has something else.
    #[error(
        "recording.s3_key_file must have the access key id, the secret key and optionally a session token, each on a line"
    )]
    Keys,
    /// The client rejects a value.
    #[error("check the s3 keys of [recording]: {0}")]
    Client(#[from] object_store::Error),
}

impl Bucket {
    /// A client that trusts the CAs in `authorities`, in PEM form. It sends nothing yet.
    ///
    /// # Errors
    /// A setting is wrong, or the file of keys can't be read.
    pub fn new(settings: &BucketSettings<'_>, authorities: &[u8]) -> Result<Bucket, BucketError> {
        // The queue of uploads repeats a failed request for as long as it takes.
        let retry = RetryConfig {
            max_retries: 2,
            retry_timeout: RETRY_TIME_MAX,
            ..RetryConfig::default()
        };
        let mut builder = builder_for_url(settings.url)
            .ok_or(BucketError::Url)?
            .with_region(settings.region)
            .with_allow_http(true)
            .with_retry(retry)
            .with_http_connector(BlockingClient::new(authorities));
        builder = settings.credentials.configure(builder)?;
        builder = match settings.encryption {
            None => builder,
            Some("AES256") => builder.with_config("aws_server_side_encryption".parse()?, "AES256"),
            Some(key) => builder.with_sse_kms_encryption(key),
        };
        let prefix = Path::parse(settings.prefix).map_err(|_| BucketError::Prefix)?;
        let prefix = if prefix.as_ref().is_empty() {
            String::new()
        } else {
            format!("{prefix}/")
        };
        let plain = builder.clone().build()?;
        builder = builder.with_credentials(plain.credentials().clone());
        if settings.sends_checksum != Some(false) {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let client = builder.clone().build()?;
        let single_deletes = builder.with_disable_bulk_delete(true).build()?;
        Ok(Bucket {
            client,
            single_deletes,
            without_checksums: settings.sends_checksum.is_none().then_some(plain),
            lacks_checksums: AtomicBool::new(false),
            prefix,
            lacks_conditions: AtomicBool::new(false),
        })
    }

    /// `Path::from` would escape the `~` in the names of parts.
    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}{name}", self.prefix)).map_err(io::Error::other)
    }

    fn name<'a>(&self, path: &'a Path) -> &'a str {
        path.as_ref().strip_prefix(&self.prefix).unwrap_or_default()
    }

    /// Sends a request with or without a checksum, as last worked. If the server rejects that, it tries the other way.
    fn upload<T>(&self, send: impl Fn(&AmazonS3) -> io::Result<T>) -> io::Result<T> {
        let Some(plain) = &self.without_checksums else {
            return send(&self.client);
        };
        let lacks_checksums = self.lacks_checksums.load(Ordering::Relaxed);
        let (first, second) = if lacks_checksums {
            (plain, &self.client)
        } else {
            (&self.client, plain)
        };
        match send(first) {
            Err(error) if is_unsupported(&error) => {
                let sent = send(second)?;
                self.set_lacks_checksums(!lacks_checksums);
                Ok(sent)
            }
            result => result,
        }
    }

    fn set_lacks_checksums(&self, lacks_checksums: bool) {
        let before = self
            .lacks_checksums
            .swap(lacks_checksums, Ordering::Relaxed);
        if lacks_checksums && !before {
            tracing::warn!(
                "the S3 server rejects uploads with a checksum, so they are sent without; see recording.s3_checksum"
            );
        }
    }

    /// Uploads a short object unless it exists, as far as the server can tell.
    fn put_new(&self, client: &AmazonS3, path: &Path, payload: &PutPayload) -> io::Result<()> {
        if !self.lacks_conditions.load(Ordering::Relaxed) {
            match block_on(client.put_opts(path, payload.clone(), PutMode::Create.into())) {
                Err(error) if is_unsupported(&error) => {}
                result => return result.map(drop),
            }
        }
        block_on(client.put(path, payload.clone()))?;
        self.lacks_conditions.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Uploads a long object. `may_complete` is asked before the object appears.
    fn put_in_parts(
        &self,
        name: &str,
        body: &mut dyn Read,
        length: u64,
        may_complete: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let path = self.path(name)?;
        let mut upload = self.upload(|client| block_on(client.put_multipart(&path)))?;
        let lacks_checksums = self.lacks_checksums.load(Ordering::Relaxed);
        let result = send_parts(&mut *upload, body, length)
            .and_then(|()| may_complete())
            .and_then(|()| block_on(upload.complete()));
        if let Err(error) = &result {
            if self.without_checksums.is_some() && is_unsupported(error) {
                // The body can't be read again, so the queue's next attempt tries the other way.
                self.set_lacks_checksums(!lacks_checksums);
            }
            // If this fails too, only a lifecycle rule of the bucket frees the space.
            let _ = block_on(upload.abort());
        }
        result.map(drop)
    }
}

impl Store for Bucket {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        if length > UPLOAD_PART_BYTES {
            return self.put_in_parts(name, body, length, || Ok(()));
        }
        let path = self.path(name)?;
        let payload = PutPayload::from(read_exactly(body, length)?);
        self.upload(|client| block_on(client.put(&path, payload.clone())))
            .map(drop)
    }

    fn create(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        if length > UPLOAD_PART_BYTES {
            // `object_store` can't make a multipart upload conditional.
            return self.put_in_parts(name, body, length, || match self.length(name)? {
                Some(_) => Err(io::ErrorKind::AlreadyExists.into()),
                None => Ok(()),
            });
        }
        let path = self.path(name)?;
        let payload = PutPayload::from(read_exactly(body, length)?);
        self.upload(|client| self.put_new(client, &path, &payload))
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        match block_on(self.client.head(&self.path(name)?)) {
            Ok(object) => Ok(Some(object.size)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        let path = self.path(name)?;
        let options = GetOptions {
            range: range.map(Into::into),
            ..GetOptions::default()
        };
        let bytes = block_on(async { self.client.get_opts(&path, options).await?.bytes().await })?;
        Ok(bytes.into())
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let listing = block_on(self.client.list_with_delimiter(Some(&self.path(folder)?)))?;
        let objects = listing
            .objects
            .iter()
            .map(|object| self.name(&object.location).to_owned());
        let folders = listing
            .common_prefixes
            .iter()
            .map(|path| format!("{}/", self.name(path)));
        Ok(objects.chain(folders).collect())
    }

    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        let prefix = format!("{}{prefix}", self.prefix);
        let offset = (!after.is_empty()).then(|| format!("{}{after}", self.prefix));
        let mut options = PaginatedListOptions {
            offset,
            ..PaginatedListOptions::default()
        };
        let mut objects = Vec::new();
        loop {
            let page = block_on(self.client.list_paginated(Some(&prefix), options.clone()))?;
            for object in page.result.objects {
                let name = self.name(&object.location).to_owned();
                if name.as_str() > after {
                    let modified = WallTime(object.last_modified.timestamp_millis());
                    objects.push(Object {
                        name,
                        length: object.size,
                        modified,
                    });
                }
            }
            options.page_token = page.page_token;
            if objects.len() >= limit || options.page_token.is_none() {
                objects.truncate(limit);
                return Ok(objects);
            }
        }
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        match block_on(self.single_deletes.delete(&self.path(name)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            // Some servers answer 409 for a locked object.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(io::Error::new(io::ErrorKind::PermissionDenied, error))
            }
            result => result,
        }
    }

    fn delete_all(&self, names: &[String]) -> io::Result<()> {
        let paths: Vec<Path> = names
            .iter()
            .map(|name| self.path(name))
            .collect::<io::Result<_>>()?;
        let deleted = self
            .client
            .delete_stream(futures::stream::iter(paths).map(Ok).boxed());
        if block_on(deleted.try_collect::<Vec<Path>>()).is_err() {
            for name in names {
                self.delete(name)?;
            }
        }
        Ok(())
    }

    fn is_paid_by_request(&self) -> bool {
        true
    }
}

/// The bucket is the last name of the URL's path or, if it has none, the first label of its host.
fn builder_for_url(url: &str) -> Option<AmazonS3Builder> {
    let url = url.trim_end_matches('/');
    let uri: Uri = url.parse().ok()?;
    if !matches!(uri.scheme_str(), Some("http" | "https")) || uri.query().is_some() {
        return None;
    }
    let builder = AmazonS3Builder::new();
    if uri.path() != "/" {
        let (endpoint, bucket) = url.rsplit_once('/')?;
        return Some(builder.with_endpoint(endpoint).with_bucket_name(bucket));
    }
    let host = uri.host()?;
    if host.parse::<std::net::IpAddr>().is_ok() {
        return None;
    }
    let (bucket, _) = host.split_once('.')?;
    Some(
        builder
            .with_endpoint(url)
            .with_bucket_name(bucket)
            .with_virtual_hosted_style_request(true),
    )
}

fn send_parts(
    upload: &mut dyn MultipartUpload,
    body: &mut dyn Read,
    length: u64,
) -> io::Result<()> {
    let mut left = length;
    while left > 0 {
        let part = left.min(UPLOAD_PART_BYTES);
        block_on(upload.put_part(read_exactly(body, part)?.into()))?;
        left -= part;
    }
    Ok(())
}

/// Whether the server has answered 400 or 501, as those do that don't implement a header. `object_store` has the status only in
/// its message.
fn is_unsupported(error: &io::Error) -> bool {
    let text = error.to_string();
    // S3 also responds with 400 to a damaged or slow upload, and to expired credentials.
    let is_transient = [
        "BadDigest",
        "IncompleteBody",
        "RequestTimeout",
        "ExpiredToken",
    ]
    .iter()
    .any(|code| text.contains(code));
    (text.contains("400 Bad Request") && !is_transient) || text.contains("501 Not Implemented")
}

fn read_exactly(body: &mut dyn Read, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length as usize];
    body.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Runs a request on this thread. The runtime only times the pauses between its attempts.
fn block_on<T>(request: impl Future<Output = object_store::Result<T>>) -> io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()?;
    runtime.block_on(request).map_err(|error| match error {
        object_store::Error::NotFound { .. } => io::Error::new(io::ErrorKind::NotFound, error),
        object_store::Error::AlreadyExists { .. } => {
            io::Error::new(io::ErrorKind::AlreadyExists, error)
        }
        object_store::Error::PermissionDenied { .. } => {
            io::Error::new(io::ErrorKind::PermissionDenied, error)
        }
        _ => io::Error::other(error),
    })
}

/// Longer files are uploaded in parts of this size: about four minutes of WAV.
pub(super) const UPLOAD_PART_BYTES: u64 = 8 << 20;
const RETRY_TIME_MAX: Duration = Duration::from_secs(3);
