//! Builds the client of a cloud's store from the settings, and from the variables that the cloud's own tools read.
//!
//! Without a key, `object_store` would query the cloud's metadata service. That needs `bucket.instance.credentials`.

use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3, Checksum};
use object_store::azure::{AzureConfigKey as Azure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as Google};
use object_store::{ObjectStore, RetryConfig};
use ottla_net::transport::Transport;
use ottla_settings::{Bucket, Cloud};

use super::explain::hide;
use super::http::Connector;
use super::variables::Variables;

/// A client, and the texts that its errors must not show.
pub(super) struct Client {
    pub(super) store: Box<dyn ObjectStore>,
    pub(super) secrets: Vec<String>,
    /// True if its uploads have the default checksum.
    pub(super) sends_checksums: bool,
}

/// The parts of a client.
struct Recipe<'a> {
    /// The name of the bucket.
    name: &'a str,
    settings: &'a Bucket,
    variables: Variables,
    http: Connector,
}

/// Waits for the disk, but sends nothing. Errors: a message for the operator.
pub(super) fn client(
    cloud: Cloud,
    name: &str,
    settings: &Bucket,
    transport: Arc<dyn Transport>,
    takes_checksums: bool,
) -> Result<Client, String> {
    let variables = Variables::read(settings)?;
    let bundle = if cloud == Cloud::S3 { variables.get("AWS_CA_BUNDLE") } else { None };
    let http = Connector::new(transport, settings.ca_location.as_deref().or(bundle));

    let recipe = Recipe { name, settings, variables, http };
    match cloud {
        Cloud::S3 => recipe.s3(takes_checksums),
        Cloud::Azure => recipe.azure(),
        Cloud::Google => recipe.google(),
    }
}

impl Recipe<'_> {
    fn s3(self, takes_checksums: bool) -> Result<Client, String> {
        // Object Lock needs a checksum. SHA-256, which a signed payload also takes, would cost more CPU than all the rest.
        let mut builder = AmazonS3Builder::new();
        let calculation = self.variables.get("AWS_REQUEST_CHECKSUM_CALCULATION").unwrap_or_default();
        let sends_checksums = takes_checksums && !calculation.eq_ignore_ascii_case("when_required");
        if sends_checksums {
            builder = builder.with_checksum_algorithm(Checksum::CRC64NVME);
        }

        let own = [
            (S3::AccessKeyId, Some(self.settings.access_key_id.expose())),
            (S3::SecretAccessKey, Some(self.settings.secret_access_key.expose())),
            (S3::S3Endpoint, self.settings.endpoint.as_deref()),
            (S3::Region, self.settings.region.as_deref()),
        ];
        for (key, value) in self.variables.options("AWS_").chain(given(own)) {
            builder = builder.with_config(key, value);
        }
        let secrets = [S3::SecretAccessKey, S3::AccessKeyId, S3::Token].map(|key| builder.get_config_value(&key));
        self.check_key(secrets[0].is_some(), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?;

        let builder = builder.with_bucket_name(self.name).with_unsigned_payload(true);
        let client = Client::new(builder.with_http_connector(self.http).with_retry(no_retry()).build(), secrets)?;
        Ok(Client { sends_checksums, ..client })
    }

    fn azure(self) -> Result<Client, String> {
        let own = [
            (Azure::AccountName, Some(self.settings.access_key_id.expose())),
            (Azure::AccessKey, Some(self.settings.secret_access_key.expose())),
            (Azure::Endpoint, self.settings.endpoint.as_deref()),
        ];
        let mut builder = MicrosoftAzureBuilder::from_env();
        for (key, value) in self.variables.options("AZURE_").chain(given(own)) {
            builder = builder.with_config(key, value);
        }

        let is_set = |key: &Azure| builder.get_config_value(key).is_some();
        let is_service_principal = [Azure::ClientId, Azure::ClientSecret, Azure::AuthorityId].iter().all(is_set);
        let has_key = is_service_principal || [Azure::AccessKey, Azure::SasKey, Azure::Token].iter().any(is_set);
        self.check_key(has_key, "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY")?;

        let secrets = [Azure::AccessKey, Azure::SasKey, Azure::Token, Azure::ClientSecret];
        let secrets = secrets.map(|key| builder.get_config_value(&key));
        let builder = builder.with_container_name(self.name);
        Client::new(builder.with_http_connector(self.http).with_retry(no_retry()).build(), secrets)
    }

    fn google(self) -> Result<Client, String> {
        let own = [
            (Google::ServiceAccountKey, Some(self.settings.secret_access_key.expose())),
            (Google::BaseUrl, self.settings.endpoint.as_deref()),
        ];
        let mut builder = GoogleCloudStorageBuilder::from_env();
        for (key, value) in self.variables.options("GOOGLE_").chain(given(own)) {
            builder = builder.with_config(key, value);
        }

        let keys = [Google::ServiceAccountKey, Google::ServiceAccount, Google::ApplicationCredentials];
        let has_key = keys.iter().any(|key| builder.get_config_value(key).is_some());
        self.check_key(has_key, "GOOGLE_APPLICATION_CREDENTIALS")?;

        let secrets = [builder.get_config_value(&Google::ServiceAccountKey)];
        let builder = builder.with_bucket_name(self.name);
        Client::new(builder.with_http_connector(self.http).with_retry(no_retry()).build(), secrets)
    }

    fn check_key(&self, has_key: bool, variables: &str) -> Result<(), String> {
        if has_key || self.settings.uses_instance_credentials {
            return Ok(());
        }
        Err(format!(
            "there are no credentials: set bucket.access.key.id and bucket.secret.access.key, or {variables}, or \
             bucket.instance.credentials=true"
        ))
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
        Ok(Client { store: Box::new(store), secrets, sends_checksums: false })
    }
}

/// A call of a store is one attempt.
fn no_retry() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

fn given<K, const N: usize>(values: [(K, Option<&str>); N]) -> impl Iterator<Item = (K, &str)> {
    values.into_iter().filter_map(|(key, value)| Some((key, value.map(str::trim).filter(|it| !it.is_empty())?)))
}
