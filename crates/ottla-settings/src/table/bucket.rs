//! The bucket, and the backup in it.

use std::time::Duration;

use super::settings;
use crate::spec::Setting;
use crate::typed::Password;

settings! {
    /// The object store to which brokers back the cluster up.
    pub struct Bucket {
        /// Bucket for the continuous backup, the same on all brokers: `s3://BUCKET/PREFIX`, `az://CONTAINER/PREFIX`,
        /// `gs://BUCKET/PREFIX` or `file:///PATH`. If empty, there is no backup.
        url: String = Setting::string("bucket.url").default("").ours();

        /// Address of a store other than the cloud's own, such as `https://minio:9000`. If unset, `AWS_ENDPOINT_URL` or
        /// `AZURE_STORAGE_ENDPOINT` applies.
        endpoint: Option<String> = Setting::string("bucket.endpoint").non_empty().ours();

        /// Region of an S3 bucket. If unset, `AWS_REGION` applies, or else us-east-1.
        region: Option<String> = Setting::string("bucket.region").non_empty().ours();

        /// S3's access key id, or the name of Azure's storage account. If unset, `AWS_ACCESS_KEY_ID` or `AZURE_STORAGE_ACCOUNT_NAME`
        /// applies.
        access_key_id: Password = Setting::password("bucket.access.key.id").ours();

        /// S3's secret access key, Azure's account key, or the JSON key of a Google service account. If unset, `AWS_SECRET_ACCESS_KEY`,
        /// `AZURE_STORAGE_ACCOUNT_KEY` or `GOOGLE_APPLICATION_CREDENTIALS` applies.
        secret_access_key: Password = Setting::password("bucket.secret.access.key").ours();

        /// Directory with a file for each variable that has a key, such as `AWS_SECRET_ACCESS_KEY`, as Kubernetes mounts a Secret. The
        /// files count before the environment, and are read again when the store denies a request.
        credentials_directory: Option<String> = Setting::string("bucket.credentials.directory").non_empty().ours();

        /// Lets a broker without a key use the credentials of its instance or pod. It then queries the cloud's metadata service.
        uses_instance_credentials: bool = Setting::boolean("bucket.instance.credentials").default("false").ours();

        /// PEM file with the authorities that may sign the store's certificate. If unset, `AWS_CA_BUNDLE` applies to S3, or
        /// else those of the system are trusted.
        ca_location: Option<String> = Setting::string("bucket.ca.location").non_empty().ours();

        /// Makes the cluster only read the bucket, as a staging copy should: it writes no restore points, deletes and evicts nothing, and
        /// every restore is a drill.
        is_read_only: bool = Setting::boolean("bucket.read.only").default("false").ours();

        /// Has a new cluster restore the bucket's newest complete point while its clients wait, as `ottla start --restore` does. Give it to
        /// all brokers. The node fails if there is no such point. It has no effect on a cluster that has formed before.
        restores: bool = Setting::boolean("bucket.restore").default("false").ours();

        /// Time between two restore points.
        backup_interval: Duration = Setting::long("backup.interval.ms").default("60000").between(100, 604_800_000).uniform().ours();

        /// Time for which restore points are kept. If brokers differ, the longest applies. If none has it, the last value stays, which at
        /// first is one day.
        backup_retention_ms: Option<u64> = Setting::long("backup.retention.ms").at_least(0).uniform().ours();

        /// Memory for records on their way to or from the bucket. More of it allows more parallel requests.
        backup_buffer_bytes: usize = Setting::int("backup.buffer.bytes").default("67108864").at_least(1).cluster_wide().ours();

        /// Largest object with records, unless one batch is larger.
        backup_object_bytes: usize = Setting::int("backup.object.bytes").default("33554432").between(1024, 1 << 30).uniform().ours();
    }
}
