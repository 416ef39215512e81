//! Who may use the gateways' secret on a key's response.

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use crate::http::problem::ApiResult;
use crate::secrets::seal::ResponseCipher;
use crate::{Actor, Admin};

/// The cipher for the response of `record`, if `actor` may use it.
///
/// The store's administrators can add a token, but cannot sign it. So only a signed actor gets the cipher.
pub(super) async fn response_cipher<'a>(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
    record: &'a Record,
) -> ApiResult<ResponseCipher<'a>> {
    let cipher = ResponseCipher::new(&admin.settings.secrets, identity, record).await?;
    actor.check_signed()?;
    Ok(cipher)
}
