//! `envoy-config --for`: names and checks the Wasm filter's OCI image. Whoever controls the image
//! gets the gateway's secrets, so only the builder or the user names its registry.

use crate::InputError;

/// Nobody can register this domain (RFC 6761). A name without a host would be pulled from Docker
/// Hub.
const NO_REGISTRY: &str = "registry.invalid";

const REGISTRY: &str = match option_env!("LATCHKEY_BUILD_REGISTRY") {
    Some(registry) if !registry.is_empty() => registry,
    _ => NO_REGISTRY,
};

const NAME: &str = concat!("/filter:", env!("CARGO_PKG_VERSION"));

/// [`REGISTRY`] followed by [`NAME`]. Joined by hand, because `concat!` takes only literals.
const IMAGE_BYTES: [u8; REGISTRY.len() + NAME.len()] = {
    let mut bytes = [0; REGISTRY.len() + NAME.len()];
    let (registry, name) = bytes.split_at_mut(REGISTRY.len());
    registry.copy_from_slice(REGISTRY.as_bytes());
    name.copy_from_slice(NAME.as_bytes());
    bytes
};

/// The filter's image, in the registry that `LATCHKEY_BUILD_REGISTRY` named at build time.
/// Without a registry, it is a placeholder that cannot be pulled.
pub const IMAGE: &str = match std::str::from_utf8(&IMAGE_BYTES) {
    Ok(image) => image,
    Err(_) => panic!("joined strings are valid UTF-8"),
};

const REMEDY: &str =
    "Push the filter's image to your registry, and name it with --filter (docs/install.md#images)";

pub(super) fn is_placeholder(image: &str) -> bool {
    image.split('/').next() == Some(NO_REGISTRY)
}

/// Returns a warning if the user should not apply manifests with this image.
///
/// Users apply the manifests for a running Envoy without editing them, so a placeholder is an error
/// there.
pub(super) fn check(image: &str, is_for_running_envoy: bool) -> Result<Option<String>, InputError> {
    if !is_placeholder(image) {
        return Ok(None);
    }

    if is_for_running_envoy {
        let reason = format!("no image is named, so guarded requests would fail. {REMEDY}");
        return Err(InputError::whole("--filter", reason));
    }
    Ok(Some(format!(
        "warning: do not apply these manifests yet. {image} is a placeholder that cannot be \
         pulled, so guarded requests would fail. {REMEDY}"
    )))
}
