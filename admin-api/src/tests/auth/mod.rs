//! Tokens, and the namespaces of their users.

pub(crate) mod namespaces;
pub(crate) mod revoked;
pub(crate) mod tokens;
