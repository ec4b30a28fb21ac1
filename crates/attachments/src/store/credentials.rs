//! The credentials for an S3 bucket: a file of keys, or the role of the machine or pod.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};

use super::BucketError;
use crate::lock;

/// The source of a bucket's credentials.
pub enum Credentials<'a> {
    /// A file with the access key id, the secret key and optionally a session token. It may change at any time.
    File(&'a Path),
    /// A role, found as by the AWS SDKs: a web identity, a container's role, or else the instance's. The function reads
    /// environment variables.
    Role(&'a dyn Fn(&str) -> Option<String>),
}

impl Credentials<'_> {
    pub(super) fn configure(
        &self,
        mut builder: AmazonS3Builder,
    ) -> Result<AmazonS3Builder, BucketError> {
        match self {
            Credentials::File(path) => {
                let file = KeyFile {
                    path: path.to_path_buf(),
                    last: Mutex::new(read_keys(path)?),
                };
                Ok(builder.with_credentials(Arc::new(file)))
            }
            Credentials::Role(variable) => {
                for (name, key) in ROLE_VARIABLES {
                    if let Some(value) = variable(name) {
                        builder = builder.with_config(key, value);
                    }
                }
                Ok(builder)
            }
        }
    }
}

/// Reads the file for each request.
struct KeyFile {
    path: PathBuf,
    /// Used while the file is being replaced.
    last: Mutex<Arc<AwsCredential>>,
}

#[async_trait]
impl CredentialProvider for KeyFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        if let Ok(keys) = read_keys(&self.path) {
            *lock(&self.last) = keys;
        }
        Ok(lock(&self.last).clone())
    }
}

impl std::fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyFile")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}

fn read_keys(path: &Path) -> Result<Arc<AwsCredential>, BucketError> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| BucketError::KeyFile(path.to_owned(), error))?;
    let words: Vec<&str> = text.split_whitespace().collect();
    let (id, secret, token) = match words[..] {
        [id, secret] => (id, secret, None),
        [id, secret, token] => (id, secret, Some(token)),
        _ => return Err(BucketError::Keys),
    };
    // These two are sent in header fields.
    if !id
        .bytes()
        .chain(token.unwrap_or_default().bytes())
        .all(|byte| byte.is_ascii_graphic())
    {
        return Err(BucketError::Keys);
    }
    Ok(Arc::new(AwsCredential {
        key_id: id.to_owned(),
        secret_key: secret.to_owned(),
        token: token.map(str::to_owned),
    }))
}

const ROLE_VARIABLES: [(&str, AmazonS3ConfigKey); 8] = [
    (
        "AWS_WEB_IDENTITY_TOKEN_FILE",
        AmazonS3ConfigKey::WebIdentityTokenFile,
    ),
    ("AWS_ROLE_ARN", AmazonS3ConfigKey::RoleArn),
    ("AWS_ROLE_SESSION_NAME", AmazonS3ConfigKey::RoleSessionName),
    ("AWS_ENDPOINT_URL_STS", AmazonS3ConfigKey::StsEndpoint),
    (
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        AmazonS3ConfigKey::ContainerCredentialsRelativeUri,
    ),
    (
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        AmazonS3ConfigKey::ContainerCredentialsFullUri,
    ),
    (
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        AmazonS3ConfigKey::ContainerAuthorizationTokenFile,
    ),
    (
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        AmazonS3ConfigKey::MetadataEndpoint,
    ),
];
