//! Stores the lines of a settlement (a background job that decides many stuck keys, usually from a
//! payment provider's export) in batches, called parts, that are changed one after the other.
//!
//! They are encrypted like responses. A file can have clients' keys, and the store's administrators
//! must not be able to record responses by writing a part.
//!
//! `is_signed` says whether the operator's token was signed with the gateways' secret. Only then
//! may a part record responses.
//!
//! `lines` has the content of a part. A *step* is the change that a line makes to a key.

use latchkey_api::problem::Code;
use latchkey_state::tables::{Encoding, RowChange, Table};
use latchkey_state::{Collection, Kept, Name};

use super::progress::{Progress, name};
use crate::Admin;
use crate::http::problem::{ApiError, ApiResult};
use crate::secrets::cipher::Cipher;

mod lines;

pub(crate) use lines::{PART_BYTES, Part, SavedLine, Step, split};

/// A part as the store has it. `is_open` is not encrypted, so a server needs no secret for it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct StoredPart {
    /// Whether it still has keys to change.
    is_open: bool,
    /// The [`Part`] as JSON, which is encrypted if the server has a secret.
    content: String,
}

/// A part's content, with a prefix if the part is open.
struct PartText;

impl PartText {
    const OPEN_PREFIX: &str = "open ";
}

impl Encoding<StoredPart> for PartText {
    fn encode(&self, _: Name, part: &StoredPart) -> String {
        let prefix = if part.is_open { Self::OPEN_PREFIX } else { "" };
        format!("{prefix}{}", part.content)
    }

    fn decode(&self, _: Name, text: &str) -> Option<StoredPart> {
        let open_content = text.strip_prefix(Self::OPEN_PREFIX);
        let content = open_content.unwrap_or(text).to_owned();
        Some(StoredPart { is_open: open_content.is_some(), content })
    }
}

/// Stores a part of a new settlement.
pub(crate) async fn add(
    admin: &Admin,
    progress: &Progress,
    number: usize,
    part: &Part,
    is_signed: bool,
) -> ApiResult<()> {
    let name = name(&progress.id, Some(number));
    let stored = to_stored(admin, name, part, is_signed).await?;
    let kept = Kept::Until(progress.expires_at());
    table(admin).add(name, &stored, kept).await?;
    Ok(())
}

/// Writes a part's results. It replaces only a part that has none yet: the first server wins, and a
/// part that an operator has deleted in the meantime does not come back.
pub(crate) async fn write(
    admin: &Admin,
    progress: &Progress,
    number: usize,
    part: &Part,
    is_signed: bool,
) -> ApiResult<()> {
    let name = name(&progress.id, Some(number));
    let stored = to_stored(admin, name, part, is_signed).await?;
    let write = |before: Option<StoredPart>, _| match before {
        Some(before) if before.is_open => {
            (Some(RowChange::Put(stored.clone(), Kept::Until(progress.expires_at()))), ())
        }
        Some(_) | None => (None, ()),
    };
    Ok(table(admin).update(name, write).await?)
}

fn table(admin: &Admin) -> Table<StoredPart, PartText> {
    Table::with_encoding(admin.driver.side_data(), Collection::Settlements, PartText)
}

async fn to_stored(
    admin: &Admin,
    name: Name,
    part: &Part,
    is_signed: bool,
) -> ApiResult<StoredPart> {
    let json = serde_json::to_string(part).unwrap_or_default();
    let content =
        Cipher::new(&admin.settings.secrets, name).await?.seal(&json, is_signed).unwrap_or(json);
    Ok(StoredPart { is_open: part.steps().next().is_some(), content })
}

/// Reads and decrypts a part. The boolean is its `is_signed`: whether it may record responses.
pub(crate) async fn read(
    admin: &Admin,
    progress: &Progress,
    number: usize,
) -> ApiResult<(Part, bool)> {
    let name = name(&progress.id, Some(number));
    let Some(StoredPart { content, .. }) = table(admin).get(name).await? else {
        return Err(ApiError::new(Code::NotFound, "The store has lost the file. Settle it again."));
    };

    // A text that cannot be decrypted is taken as plain JSON, as a server without a secret writes
    // it. Anybody with the store could have written it, so it counts as unsigned.
    let (json, is_signed) = Cipher::new(&admin.settings.secrets, name)
        .await?
        .open(&content)
        .unwrap_or((content.into(), false));
    let part = serde_json::from_slice(&json).map_err(|_| {
        let why = "The file was stored with another secret than this server has. Correct \
                   LATCHKEY_SECRET or secret_file, or settle the file again.";
        ApiError::new(Code::NoSecret, why)
    })?;
    Ok((part, is_signed))
}

/// Deletes the parts before they expire.
pub(crate) async fn delete(admin: &Admin, progress: &Progress) -> ApiResult<()> {
    for number in 0..progress.parts {
        table(admin).delete(name(&progress.id, Some(number))).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_part_is_stored_with_a_prefix() {
        for (stored, is_open) in [("open c2VjcmV0", true), ("c2VjcmV0", false)] {
            let part = StoredPart { is_open, content: "c2VjcmV0".to_owned() };
            assert_eq!(PartText.encode(Name([0; 32]), &part), stored);
            assert_eq!(PartText.decode(Name([0; 32]), stored), Some(part));
        }
    }
}
