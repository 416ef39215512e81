//! The suite on Redis, and what only Redis can do wrong.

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
