//! [`BucketUrl`]: the parts of `bucket.url`.

use std::path::PathBuf;
use std::str::FromStr;

const EXPECTED: &str = "expected s3://BUCKET/PREFIX, az://CONTAINER/PREFIX, gs://BUCKET/PREFIX or file:///PATH";

/// The place of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BucketUrl {
    /// A directory, by its absolute path.
    Directory(PathBuf),
    /// A bucket of an object store.
    Remote {
        /// The store's API.
        cloud: Cloud,
        /// The bucket or container.
        name: String,
        /// The beginning of all keys, without a slash at either end. It may be empty.
        prefix: String,
    },
}

/// The API of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    /// Amazon S3, and compatible stores.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Google,
}

impl FromStr for BucketUrl {
    /// It does not quote the URL, which may have a secret.
    type Err = &'static str;

    fn from_str(url: &str) -> Result<BucketUrl, &'static str> {
        let (scheme, rest) = url.trim().split_once("://").ok_or(EXPECTED)?;
        let segments = Vec::from_iter(rest.split('/').filter(|segment| !segment.is_empty()));
        let cloud = match &*scheme.to_ascii_lowercase() {
            "s3" | "s3a" => Some(Cloud::S3),
            "az" | "azure" => Some(Cloud::Azure),
            "gs" | "gcs" => Some(Cloud::Google),
            "file" if rest.starts_with('/') => None,
            "file" => return Err("expected an absolute path, as in file:///srv/backup"),
            _ => return Err(EXPECTED),
        };
        if segments.iter().any(|segment| matches!(*segment, "." | "..") || segment.contains(char::is_control)) {
            return Err("the path must have no `.`, `..` or control character");
        }

        let (name, prefix) = segments.split_first().ok_or(EXPECTED)?;
        let Some(cloud) = cloud else { return Ok(BucketUrl::Directory(format!("/{}", segments.join("/")).into())) };
        if rest.contains(['?', '@']) || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) {
            return Err(
                "expected only a bucket and a prefix; use bucket.endpoint, bucket.access.key.id and bucket.secret.access.key",
            );
        }
        Ok(BucketUrl::Remote { cloud, name: (*name).to_owned(), prefix: prefix.join("/") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slashes_and_case_make_no_difference() {
        let expected = BucketUrl::Remote { cloud: Cloud::S3, name: "logs".into(), prefix: "a/b".into() };
        for url in ["s3://logs/a/b", "S3://logs//a/b/ "] {
            assert_eq!(url.parse(), Ok(expected.clone()));
        }
        assert_eq!("file:///srv/my backup/".parse(), Ok(BucketUrl::Directory("/srv/my backup".into())));
    }

    #[test]
    fn a_url_with_a_secret_is_rejected_without_showing_it() {
        for setting in
            ["url=s3://key:hunter2@logs", "url=az://logs/a?sig=hunter2", "endpoint=http://key:hunter2@localhost"]
        {
            let error = crate::load(None, &[format!("bucket.{setting}")]).map(drop).unwrap_err().to_string();
            assert!(error.contains("bucket.") && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn a_bucket_within_a_log_directory_is_rejected() {
        let load = |url| crate::load(None, &["log.dirs=/data".to_owned(), format!("bucket.url={url}")]);
        assert!(load("file:///data/backup").is_err() && load("file://backup").is_err());
        assert!(load("file:///data2").is_ok());
    }
}
