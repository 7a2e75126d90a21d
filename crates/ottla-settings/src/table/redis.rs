//! The listeners for Redis clients.

use super::settings;
use crate::spec::Setting;

settings! {
    /// Redis Streams, which brokers serve on listeners with the protocol `RESP` or `RESP_SSL`.
    pub struct Redis {
        /// Allows FLUSHALL and FLUSHDB, which delete all topics with `redis.stream=true`, and accepts CONFIG SET without effect. For test
        /// suites.
        flush_enable: bool = Setting::boolean("redis.flush.enable").default("false").ours();

        /// Allows a MULTI on several streams. Such a MULTI is not atomic.
        multi_cross_stream_enable: bool = Setting::boolean("redis.multi.cross.stream.enable").default("false").ours();
    }
}
