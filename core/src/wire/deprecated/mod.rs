//! What older releases need from the protocol and the stored formats. Each file names its releases.

pub(super) mod attempts;
pub(super) mod replies;
pub(super) mod results;
pub(super) mod texts;
