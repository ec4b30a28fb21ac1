//! An S3 bucket as the storage of recordings, through `object_store`.

use std::io::{self, Read};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use connect::Progress;
use futures::StreamExt as _;
use machine::WallTime;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{
    GetOptions, MultipartUpload, ObjectStore as _, ObjectStoreExt as _, PutMode, PutPayload,
    RetryConfig,
};
use thiserror::Error;

use super::http::BlockingClient;
use super::root::{Location, Root};
use super::versions::VersionClient;
use super::{BATCH_OBJECTS, Credentials, Object, Store, Undeleted, Version, delete_singly};
use crate::names::PROBES;

/// A bucket of an S3-compatible server.
pub struct Bucket {
    pub(super) client: AmazonS3,
    /// The same, for servers that lack DeleteObjects.
    single_deletes: AmazonS3,
    /// The same without checksums, unless the settings decide about them.
    without_checksums: Option<AmazonS3>,
    /// Whether uploads use `without_checksums`.
    lacks_checksums: AtomicBool,
    /// The ways to read the URL. Requests for single objects use the first.
    roots: Vec<Root>,
    /// The index of the one that has proved right.
    confirmed_root: OnceLock<usize>,
    /// For how many more files `If-None-Match` is left out, because the server has rejected it.
    unconditional_writes: AtomicU32,
    progress: Progress,
    versions: VersionClient,
}

/// The `s3` keys of `[recording]`.
pub struct BucketSettings<'a> {
    /// `https://HOST/BUCKET`, or `https://BUCKET.HOST`, and optionally a folder.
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
        let progress = Progress::default();
        let http = BlockingClient::new(authorities, progress.clone());
        let locations = Location::all(settings.url).ok_or(BucketError::Url)?;
        let mut builder = locations
            .first()
            .ok_or(BucketError::Url)?
            .configure(AmazonS3Builder::new())
            .with_region(settings.region)
            .with_allow_http(true)
            .with_retry(retry)
            .with_http_connector(http.clone());
        builder = settings.credentials.configure(builder)?;
        builder = match settings.encryption {
            None => builder,
            Some("AES256") => builder.with_config("aws_server_side_encryption".parse()?, "AES256"),
            Some(key) => builder.with_sse_kms_encryption(key),
        };
        let prefix = Path::parse(settings.prefix).map_err(|_| BucketError::Prefix)?;
        let plain = builder.clone().build()?;
        builder = builder.with_credentials(plain.credentials().clone());
        if settings.sends_checksum != Some(false) {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let client = builder.clone().build()?;
        let mut roots = Vec::new();
        for location in &locations {
            let folders = location.folder.parts().chain(prefix.parts());
            roots.push(Root {
                client: location.configure(builder.clone()).build()?,
                url: location.bucket_url(),
                prefix: folders
                    .map(|folder| folder.as_ref().to_owned() + "/")
                    .collect(),
            });
        }
        let single_deletes = builder.with_disable_bulk_delete(true).build()?;
        Ok(Bucket {
            client,
            single_deletes,
            without_checksums: settings.sends_checksum.is_none().then_some(plain),
            lacks_checksums: AtomicBool::new(false),
            roots,
            confirmed_root: OnceLock::new(),
            unconditional_writes: AtomicU32::new(0),
            progress,
            versions: VersionClient {
                http,
                region: settings.region.to_owned(),
            },
        })
    }

    fn path(&self, name: &str) -> io::Result<Path> {
        self.roots[0].path(name)
    }

    /// The root whose listing shows the nodes' probes; until there is one, the first that exists.
    fn root(&self) -> io::Result<&Root> {
        if let [only] = &self.roots[..] {
            return Ok(only);
        }
        if let Some(index) = self.confirmed_root.get() {
            return Ok(&self.roots[*index]);
        }
        let mut fallback: io::Result<&Root> = Ok(&self.roots[0]);
        for (index, root) in self.roots.iter().enumerate() {
            let is_missing = fallback
                .as_ref()
                .is_err_and(|error| error.to_string().contains("404 Not Found"));
            match list_in(root, PROBES) {
                Ok(names) if names.iter().any(|name| name.starts_with(PROBES)) => {
                    self.confirmed_root.get_or_init(|| index);
                    return Ok(root);
                }
                result if index == 0 || is_missing => fallback = result.map(|_| root),
                // What is no bucket may give any error, or something that reads as an empty listing.
                Ok(_) | Err(_) => {}
            }
        }
        fallback
    }

    /// Sends one DeleteObjects, and returns the errors of single objects.
    fn delete_batch(&self, names: &[String]) -> io::Result<Vec<io::Error>> {
        let root = self.root()?;
        let paths: Vec<Path> = names
            .iter()
            .map(|name| root.path(name))
            .collect::<io::Result<_>>()?;
        let mut results = root
            .client
            .delete_stream(futures::stream::iter(paths).map(Ok).boxed());
        block_on(async {
            let mut errors = Vec::new();
            while let Some(result) = results.next().await {
                let Err(error) = result else { continue };
                // `object_store` has the kind of failure only in its message.
                let text = error.to_string();
                if !text.contains("failed for key") {
                    return Err(error);
                }
                if is_transient(&text) {
                    errors.push(io::Error::other(error));
                } else if !text.contains("NoSuchKey") {
                    errors.push(io::Error::new(io::ErrorKind::PermissionDenied, error));
                }
            }
            Ok(errors)
        })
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
        match repeat_if_unsupported(|| send(first)) {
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
        let left = self.unconditional_writes.load(Ordering::Relaxed);
        if left == 0 {
            let send = || block_on(client.put_opts(path, payload.clone(), PutMode::Create.into()));
            match repeat_if_unsupported(send) {
                Err(error) if is_unsupported(&error) => {}
                result => return result.map(drop),
            }
        }
        block_on(client.put(path, payload.clone()))?;
        let left = left.checked_sub(1).unwrap_or(UNCONDITIONAL_WRITES);
        self.unconditional_writes.store(left, Ordering::Relaxed);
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
        self.get_version(name, None, range)
    }

    fn earlier_versions(&self, name: &str) -> io::Result<Option<Vec<Version>>> {
        let root = self.root()?;
        let key = root.path(name)?;
        block_on(async {
            let credential = self.client.credentials().get_credential().await?;
            Ok(self
                .versions
                .earlier(&root.url, key.as_ref(), &credential)
                .await)
        })?
    }

    fn get_version(
        &self,
        name: &str,
        version: Option<&str>,
        range: Option<Range<u64>>,
    ) -> io::Result<Vec<u8>> {
        let path = self.path(name)?;
        let options = GetOptions {
            version: version.map(str::to_owned),
            range: range.map(Into::into),
            ..GetOptions::default()
        };
        let bytes = block_on(async { self.client.get_opts(&path, options).await?.bytes().await })?;
        Ok(bytes.into())
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        list_in(self.root()?, folder)
    }

    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        let root = self.root()?;
        let prefix = format!("{}{prefix}", root.prefix);
        let offset = (!after.is_empty()).then(|| format!("{}{after}", root.prefix));
        let mut options = PaginatedListOptions {
            offset,
            max_keys: (limit < BATCH_OBJECTS).then_some(limit),
            ..PaginatedListOptions::default()
        };
        let mut objects = Vec::new();
        loop {
            let page = block_on(root.client.list_paginated(Some(&prefix), options.clone()))?;
            for object in page.result.objects {
                let name = root.name(&object.location).to_owned();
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

    fn delete_all(&self, names: &[String]) -> Result<(), Undeleted> {
        let mut errors = Vec::new();
        for batch in names.chunks(BATCH_OBJECTS) {
            match self.delete_batch(batch) {
                Ok(refused) => errors.extend(refused),
                Err(_) => errors.extend(delete_singly(self, batch)),
            }
        }
        Undeleted::check(errors)
    }

    fn progress(&self) -> u64 {
        self.progress.count()
    }

    fn is_paid_by_request(&self) -> bool {
        true
    }
}

fn list_in(root: &Root, folder: &str) -> io::Result<Vec<String>> {
    let listing = block_on(root.client.list_with_delimiter(Some(&root.path(folder)?)))?;
    let objects = listing
        .objects
        .iter()
        .map(|object| root.name(&object.location).to_owned());
    let folders = listing
        .common_prefixes
        .iter()
        .map(|path| format!("{}/", root.name(path)));
    Ok(objects.chain(folders).collect())
}

/// One rejection does not show that a server lacks a feature.
fn repeat_if_unsupported<T>(send: impl Fn() -> io::Result<T>) -> io::Result<T> {
    match send() {
        Err(error) if is_unsupported(&error) => send(),
        result => result,
    }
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
    (text.contains("400 Bad Request") && !is_transient(&text))
        || text.contains("501 Not Implemented")
}

/// Whether a message has a status with which some servers refuse to change a locked object.
fn is_lock(text: &str) -> bool {
    let statuses = [
        "400 Bad Request",
        "405 Method Not Allowed",
        "412 Precondition Failed",
        "423 Locked",
    ];
    statuses.iter().any(|status| text.contains(status)) && !is_transient(text)
}

/// Whether a message has the code of an error that passes. Most of these come with 400.
fn is_transient(text: &str) -> bool {
    let codes = [
        "BadDigest",
        "ExpiredToken",
        "IncompleteBody",
        "InternalError",
        "InvalidToken",
        "RequestTimeout",
        "SlowDown",
        "Throttling",
        "TokenRefreshRequired",
    ];
    codes.iter().any(|code| text.contains(code))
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
        _ if is_lock(&error.to_string()) => io::Error::new(io::ErrorKind::PermissionDenied, error),
        _ => io::Error::other(error),
    })
}

/// Longer files are uploaded in parts of this size: about four minutes of WAV.
pub(super) const UPLOAD_PART_BYTES: u64 = 8 << 20;
const RETRY_TIME_MAX: Duration = Duration::from_secs(3);
/// After so many files, a server that has rejected `If-None-Match` gets it again.
const UNCONDITIONAL_WRITES: u32 = 100;
