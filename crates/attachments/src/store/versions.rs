//! ListObjectVersions of S3, which `object_store` lacks.

use std::io;

use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{HttpRequestBody, HttpService as _};
use serde::Deserialize;
use ureq::http::{Request, StatusCode};

use super::Version;
use super::http::BlockingClient;

pub(super) struct VersionClient {
    pub http: BlockingClient,
    pub region: String,
}

#[derive(Deserialize)]
struct Listing {
    #[serde(default, rename = "Version")]
    versions: Vec<ListedVersion>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedVersion {
    key: String,
    version_id: String,
    is_latest: bool,
    last_modified: String,
    size: u64,
}

impl VersionClient {
    /// The versions of a key but its latest, newest first. `None` if the server does not list them.
    pub async fn earlier(
        &self,
        bucket_url: &str,
        key: &str,
        credential: &AwsCredential,
    ) -> io::Result<Option<Vec<Version>>> {
        let prefix: String = form_urlencoded::byte_serialize(key.as_bytes()).collect();
        let url = format!(
            "{bucket_url}?prefix={}&versions=",
            prefix.replace('+', "%20")
        );
        let mut request = Request::get(url)
            .body(HttpRequestBody::empty())
            .map_err(io::Error::other)?;
        AwsAuthorizer::new(credential, "s3", &self.region)
            .try_authorize(&mut request, None)
            .map_err(io::Error::other)?;
        let response = self.http.call(request).await.map_err(io::Error::other)?;
        let status = response.status();
        if status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED {
            return Err(io::Error::other(format!(
                "the list of versions has failed with {status}"
            )));
        }
        let body = response
            .into_body()
            .bytes()
            .await
            .map_err(io::Error::other)?;
        Ok(earlier_in(&String::from_utf8_lossy(&body), key))
    }
}

fn earlier_in(body: &str, key: &str) -> Option<Vec<Version>> {
    let mut listed = quick_xml::de::from_str::<Listing>(body).ok()?.versions;
    listed.retain(|version| version.key == key);
    // A server that ignores the parameter sends an ordinary listing.
    if listed.is_empty() {
        return None;
    }
    let mut versions = Vec::new();
    for version in listed.into_iter().filter(|version| !version.is_latest) {
        versions.push(Version {
            id: version.version_id,
            length: version.size,
            modified: trunk::parse_time(&version.last_modified)?,
        });
    }
    Some(versions)
}
