//! Builds the client of a cloud's store from the settings, and from the variables that the cloud's own tools read.
//!
//! Without a key, `object_store` would query the cloud's metadata service. That needs `bucket.instance.credentials`.

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3};
use object_store::azure::{AzureConfigKey as Azure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Google};
use object_store::{ObjectStore, RetryConfig};
use ottla_settings::{Bucket, Cloud};

use super::http::Connector;

/// A client, and the texts that its errors must not show.
pub(super) struct Client {
    pub(super) store: Box<dyn ObjectStore>,
    pub(super) secrets: Vec<String>,
}

/// Blocks, but sends nothing. Errors: a message for the operator.
pub(super) fn client(cloud: Cloud, name: &str, settings: &Bucket, http: Connector) -> Result<Client, String> {
    let (id, secret) = (Some(settings.access_key_id.expose()), Some(settings.secret_access_key.expose()));
    let (endpoint, region) = (settings.endpoint.as_deref(), settings.region.as_deref());
    let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };

    match cloud {
        Cloud::S3 => {
            let own = [
                (S3::AccessKeyId, id),
                (S3::SecretAccessKey, secret),
                (S3::S3Endpoint, endpoint),
                (S3::Region, region),
            ];
            let builder = given(own).fold(AmazonS3Builder::from_env(), |it, (key, value)| it.with_config(key, value));
            let secrets = [S3::SecretAccessKey, S3::AccessKeyId, S3::Token].map(|key| builder.get_config_value(&key));
            check_key(settings, secrets[0].is_some(), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?;

            // Objects have checksums of their own, and SHA-256 would cost more CPU than all the rest.
            let builder = builder.with_bucket_name(name).with_unsigned_payload(true);
            Client::new(builder.with_http_connector(http).with_retry(retry).build(), secrets)
        }
        Cloud::Azure => {
            let own = [(Azure::AccountName, id), (Azure::AccessKey, secret), (Azure::Endpoint, endpoint)];
            let builder =
                given(own).fold(MicrosoftAzureBuilder::from_env(), |it, (key, value)| it.with_config(key, value));
            let secrets = [Azure::AccessKey, Azure::SasKey, Azure::Token, Azure::ClientSecret];
            let secrets = secrets.map(|key| builder.get_config_value(&key));
            let has_key = secrets[..3].iter().any(Option::is_some);
            check_key(settings, has_key, "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY")?;

            Client::new(builder.with_container_name(name).with_http_connector(http).with_retry(retry).build(), secrets)
        }
        Cloud::Google => {
            let own = [(Google::ServiceAccountKey, secret), (Google::BaseUrl, endpoint)];
            let builder =
                given(own).fold(GoogleCloudStorageBuilder::from_env(), |it, (key, value)| it.with_config(key, value));
            let keys = [Google::ServiceAccountKey, Google::ServiceAccount, Google::ApplicationCredentials];
            let has_key = keys.iter().any(|key| builder.get_config_value(key).is_some());
            check_key(settings, has_key, "GOOGLE_APPLICATION_CREDENTIALS")?;

            let secrets = [builder.get_config_value(&Google::ServiceAccountKey)];
            Client::new(builder.with_bucket_name(name).with_http_connector(http).with_retry(retry).build(), secrets)
        }
    }
}

impl Client {
    fn new(
        built: object_store::Result<impl ObjectStore>,
        secrets: impl IntoIterator<Item = Option<String>>,
    ) -> Result<Client, String> {
        let secrets = Vec::from_iter(secrets.into_iter().flatten().filter(|secret| !secret.is_empty()));
        // The library panics at a header that HTTP does not allow.
        if secrets.iter().any(|secret| !secret.starts_with('{') && secret.contains(char::is_control)) {
            return Err("a key has a line break or another control character".to_owned());
        }
        let store = built.map_err(|error| hide(&secrets, error.to_string()))?;
        Ok(Client { store: Box::new(store), secrets })
    }
}

/// `message` without the `secrets`.
pub(super) fn hide(secrets: &[String], message: String) -> String {
    secrets.iter().fold(message, |message, secret| message.replace(secret, "[hidden]"))
}

fn given<K, const N: usize>(values: [(K, Option<&str>); N]) -> impl Iterator<Item = (K, &str)> {
    values.into_iter().filter_map(|(key, value)| Some((key, value.map(str::trim).filter(|it| !it.is_empty())?)))
}

fn check_key(settings: &Bucket, has_key: bool, variables: &str) -> Result<(), String> {
    if has_key || settings.uses_instance_credentials {
        return Ok(());
    }
    Err(format!(
        "there are no credentials: set bucket.access.key.id and bucket.secret.access.key, or {variables}, or \
         bucket.instance.credentials=true"
    ))
}
