//! Encodes and decodes the keyed digests that are stored in place of a client name or key that
//! contains a credential.

use prost::Message as _;

use super::checks::{Decoded, decode_message, text};
use super::state_v1 as wire;
use crate::key::identity::Identity;
use crate::record::mask::{ALIASES_MAX, Alias, Mask};

pub(super) fn encode_mask(Mask { client, key, identities, aliases }: Mask) -> Vec<u8> {
    let identities = identities.into_iter().flatten().flat_map(|identity| identity.0).collect();
    let aliases = aliases.into_iter().flat_map(|alias| [alias.client, alias.label]).collect();
    wire::Mask { client, key, identities, aliases }.encode_to_vec()
}

pub(super) fn decode_mask(bytes: &[u8]) -> Decoded<Option<Box<Mask>>> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let mask: wire::Mask = decode_message(bytes)?;

    // Each pair is a storage name computed with credentials masked, and the real storage name.
    // There are at most two pairs: one for the record, and in an order one for the client's key.
    let (digests, _) = mask.identities.as_chunks::<32>();
    let (pairs, _) = digests.as_chunks::<2>();
    let identities = pairs.iter().take(2).map(|pair| pair.map(Identity)).collect();

    // An alias is the client's name and the label under another secret, or in another spelling. The
    // list has names and labels in turn.
    let (alias_pairs, _) = mask.aliases.as_chunks();
    let mut aliases = Vec::new();
    for [client, label] in alias_pairs.iter().take(ALIASES_MAX).cloned() {
        aliases.push(Alias { client: text(client, "aliases")?, label: text(label, "aliases")? });
    }

    Ok(Some(Box::new(Mask {
        aliases,
        client: text(mask.client, "client")?,
        key: text(mask.key, "key")?,
        identities,
    })))
}
