//! The notation for a part of a request or a response, such as `cookie:sessionid`.

use std::fmt;
use std::str::FromStr;

use crate::bounds::NAME_BYTES_MAX;
use crate::fingerprint::{is_credential_header, is_credential_name};

/// The valid ways to name a part of a message in a rule, for error messages.
pub(crate) const FORMS: &str =
    "`header:NAME`, `cookie:NAME`, `query:NAME`, `path:NAME` or `body:FIELD`";

/// A part of an HTTP request or response, such as a header, a cookie or a body field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// A header, in lower case.
    Header(String),
    /// A cookie. The case of its name counts.
    Cookie(String),
    /// A parameter of the query, by its name without escapes.
    Query(String),
    /// The URL path parameter with this name in the rule's path pattern, such as `id` in
    /// `/carts/{id}`.
    Path(String),
    /// The body's field at this path.
    Field(Vec<String>),
    /// The whole body.
    Body,
}

impl Part {
    /// The field's path, such as `order.id`, if `self` is a body field.
    #[must_use]
    pub fn path(&self) -> Option<&[String]> {
        if let Self::Field(path) = self { Some(path) } else { None }
    }

    /// Whether this request part, such as a cookie, may let somebody act as the client. Its value
    /// is then stored only as a keyed digest.
    #[must_use]
    pub fn is_credential(&self) -> bool {
        match self {
            Self::Cookie(_) => true,
            Self::Header(name) => is_credential_header(name),
            Self::Query(name) | Self::Path(name) => is_credential_name(name),
            Self::Field(path) => path.last().is_some_and(|name| is_credential_name(name)),
            Self::Body => false,
        }
    }
}

/// Whether `name` has only the characters of a header's name (RFC 9110 §5.1).
pub(crate) fn is_header_name(name: &str) -> bool {
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
}

/// Checks that a configured name, such as a header's, has a valid length and is printable ASCII
/// without spaces.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        Err("is empty".to_owned())
    } else if name.len() > NAME_BYTES_MAX {
        Err(format!("has {} bytes; at most {NAME_BYTES_MAX} are allowed", name.len()))
    } else if !name.bytes().all(|byte| byte.is_ascii_graphic()) {
        Err("must be printable ASCII without spaces".to_owned())
    } else {
        Ok(())
    }
}

/// Parses `KIND:NAME`, such as `header:x-id`. A bare `x-id` is an error here, because its meaning
/// depends on which setting of the rule contains it.
impl FromStr for Part {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unknown = || format!("is not a part. Write {FORMS}");
        let (kind, name) = text.split_once(':').ok_or_else(unknown)?;

        let part = match kind {
            "header" if is_header_name(name) => Ok(Self::Header(name.to_ascii_lowercase())),
            "header" => Err("is not a header's name (RFC 9110 §5.1)"),
            "cookie" if name.contains(['=', ';', '*']) => {
                Err("write only the cookie's whole name, such as `cookie:sessionid`")
            }
            "cookie" => Ok(Self::Cookie(name.to_owned())),
            "query" if name.contains(['?', '&', '=']) => {
                Err("write only the parameter's name, such as `requestid`")
            }
            "query" => Ok(Self::Query(name.to_owned())),
            "path" => Ok(Self::Path(name.to_owned())),
            // A field can have such a name, but the user most likely wrote a JSON path or a JSON
            // pointer.
            "body" if name.starts_with("$.") || name.starts_with('/') || name.contains("].") => {
                Err("write names and indexes with dots between them, such as `body:events.0.id`")
            }
            "body" => Ok(Self::Field(name.split('.').map(str::to_owned).collect())),
            _ => return Err(unknown()),
        };

        check_name(name)?;
        part.map_err(str::to_owned)
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header(name) => write!(f, "header:{name}"),
            Self::Cookie(name) => write!(f, "cookie:{name}"),
            Self::Query(name) => write!(f, "query:{name}"),
            Self::Path(name) => write!(f, "path:{name}"),
            Self::Field(path) => write!(f, "body:{}", path.join(".")),
            Self::Body => f.write_str("body"),
        }
    }
}
