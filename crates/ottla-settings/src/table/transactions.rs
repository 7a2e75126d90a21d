//! Transactions.

use std::time::Duration;

use super::settings;
use crate::spec::Setting;

settings! {
    /// Transactions and their coordinators.
    pub struct Transactions {
        /// Number of partitions of `__transaction_state`.
        transaction_state_log_num_partitions: i32 =
            Setting::int("transaction.state.log.num.partitions").default("50").at_least(1);

        /// Minimum replication factor of `__transaction_state`. It is raised to 3 if lower, and capped at the number of brokers.
        transaction_state_log_replication_factor: i32 =
            Setting::short("transaction.state.log.replication.factor").default("3").at_least(1);

        /// Minimum ISR size for writes to `__transaction_state`. `min.insync.replicas` applies instead if this setting and the replication
        /// factor setting are both 1, or if there are too few brokers for that replication factor.
        transaction_state_log_min_isr: i32 = Setting::int("transaction.state.log.min.isr").default("2").at_least(1);

        /// Size at which a segment of `__transaction_state` is rolled.
        transaction_state_log_segment_bytes: i32 =
            Setting::int("transaction.state.log.segment.bytes").default("104857600").at_least(1);

        /// Maximum transaction timeout that a producer may request.
        transaction_max_timeout: Duration = Setting::int("transaction.max.timeout.ms").default("900000").at_least(1);

        /// Time that a transactional id is kept after its last transaction.
        transactional_id_expiration: Duration =
            Setting::int("transactional.id.expiration.ms").default("604800000").at_least(1);

        /// Size of the read buffer for loading `__transaction_state`.
        transaction_state_log_load_buffer_size: usize =
            Setting::int("transaction.state.log.load.buffer.size").default("5242880").at_least(1);

        /// Interval at which expired transactional ids are removed.
        transaction_remove_expired_transaction_cleanup_interval: Duration =
            Setting::int("transaction.remove.expired.transaction.cleanup.interval.ms").default("3600000").at_least(1);

        /// Backoff before the broker retries adding a partition to a transaction.
        add_partitions_to_txn_retry_backoff: Duration =
            Setting::int("add.partitions.to.txn.retry.backoff.ms").default("20").at_least(1);

        /// Maximum time that the broker retries adding a partition while the previous transaction is completing.
        add_partitions_to_txn_retry_backoff_max: Duration =
            Setting::int("add.partitions.to.txn.retry.backoff.max.ms").default("100").at_least(0);
    }

    names {
        /// Interval at which transactions that have outlived their timeout are aborted.
        _ = Setting::int("transaction.abort.timed.out.transaction.cleanup.interval.ms").default("10000").at_least(1)
            .without_effect("a transaction is aborted as soon as it times out");

        /// Checks that the coordinator knows the transaction of each transactional write (KIP-890).
        _ = Setting::boolean("transaction.partition.verification.enable").default("true").cluster_wide()
            .without_effect("verification is always on, to prevent hanging transactions");

        /// Lets a transaction wait for a coordinator outside of Kafka (KIP-939).
        _ = Setting::boolean("transaction.two.phase.commit.enable").default("false")
            .without_effect("no stable version of InitProducerId supports it");
    }
}
