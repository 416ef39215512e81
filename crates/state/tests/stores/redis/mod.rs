//! The common suite on Redis, and the failures that are specific to Redis.

mod failovers;
mod outages;
mod setup;
mod tls;

mod server {
    suite_of_all!(crate::support::redis::Redis);
}

mod cluster {
    suite_of_all!(crate::support::redis::RedisCluster);
}
