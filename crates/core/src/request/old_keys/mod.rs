//! Finds the keys that earlier releases have stored under another name or fingerprint.
//!
//! Both are digests of a request that the store does not have, so no migration can compute them
//! again. Instead, the filter also reads and hashes each request in the old ways. Without that, a
//! retry would be refused, or would run twice.
//!
//! | file | finds | stored by |
//! |---|---|---|
//! | `first_format` | The fingerprints of JSON and of large bodies. | The first release |
//! | `names` | Events under their id alone, and keys as a simpler parser read them. | Up to 0.3.0 |
//! | `recipes` | Fingerprints without implied headers. Those of multipart bodies, and of members with a dot in their name. | Up to 0.9.0 |
//! | `spellings` | Keys, orders and labels in a cookie, as the client spelled them. | Up to 0.6.0 |
//! | `text` | Keys, orders and labels in a body whose encoding was guessed. | Up to 0.9.0 |
//!
//! Today's keys need `recipes` and `spellings` as well: a new key takes the first variant, and a cookie's
//! value is stored plain or escaped, as it was sent.
//!
//! The filter's module of the same name adds them to a claim. `wire::old_records` reads the records.

mod first_format;
mod names;
mod recipes;
mod spellings;
mod text;
