//! Finds the bucket in a URL.
//!
//! `https://HOST/a/b` can be the bucket `b` behind a proxy, the folder `b` in the bucket `a`, or the folder `a/b` in a bucket
//! that the host names. An object has the same URL in each case, but listings and deletions in batches go to the bucket.

use std::io;
use std::net::IpAddr;

use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use ureq::http::Uri;

/// A possible bucket, and the folder in it that has all objects.
pub(super) struct Root {
    pub client: AmazonS3,
    /// That of the bucket.
    pub url: String,
    /// Empty, or ends with `/`.
    pub prefix: String,
}

impl Root {
    /// `Path::from` would escape the `~` in the names of parts.
    pub fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(format!("{}{name}", self.prefix)).map_err(io::Error::other)
    }

    pub fn name<'a>(&self, path: &'a Path) -> &'a str {
        path.as_ref().strip_prefix(&self.prefix).unwrap_or_default()
    }
}

/// One way to read a URL.
pub(super) struct Location<'a> {
    endpoint: &'a str,
    bucket: String,
    is_in_host: bool,
    pub folder: Path,
}

impl<'a> Location<'a> {
    /// All ways, beginning with the one without a folder.
    pub fn all(url: &'a str) -> Option<Vec<Location<'a>>> {
        let url = url.trim_end_matches('/');
        let uri: Uri = url.parse().ok()?;
        if !matches!(uri.scheme_str(), Some("http" | "https")) || uri.query().is_some() {
            return None;
        }
        let folder_after = |start: &str| Path::from_url_path(url.strip_prefix(start)?).ok();
        let mut locations = Vec::new();
        let mut rest = url;
        for _ in uri.path().trim_end_matches('/').matches('/') {
            let (endpoint, bucket) = rest.rsplit_once('/')?;
            if let Some(folder) = folder_after(rest) {
                locations.push(Location {
                    endpoint,
                    bucket: bucket.to_owned(),
                    is_in_host: false,
                    folder,
                });
            }
            rest = endpoint;
        }
        let host = uri.host()?;
        if host.parse::<IpAddr>().is_err()
            && let Some((bucket, _)) = host.split_once('.')
            && let Some(folder) = folder_after(rest)
        {
            locations.push(Location {
                endpoint: rest,
                bucket: bucket.to_owned(),
                is_in_host: true,
                folder,
            });
        }
        Some(locations)
    }

    pub fn bucket_url(&self) -> String {
        let path = if self.is_in_host {
            ""
        } else {
            self.bucket.as_str()
        };
        format!("{}/{path}", self.endpoint)
    }

    pub fn configure(&self, builder: AmazonS3Builder) -> AmazonS3Builder {
        builder
            .with_endpoint(self.endpoint)
            .with_bucket_name(&self.bucket)
            .with_virtual_hosted_style_request(self.is_in_host)
    }
}
