//! Queries without the parameters that differ between retries: signatures, nonces, timestamps.

use percent_encoding::percent_decode;

/// The query without `excluded` parameters. The others keep their order and spelling.
#[must_use]
pub fn without(query: &[u8], excluded: &[String]) -> Vec<u8> {
    if excluded.is_empty() {
        return query.to_vec();
    }

    let parameters = query.split(|byte| *byte == b'&');
    let kept: Vec<_> = parameters.filter(|parameter| !is_excluded(parameter, excluded)).collect();
    kept.join(&b'&')
}

fn is_excluded(parameter: &[u8], excluded: &[String]) -> bool {
    let name = parameter.split(|byte| *byte == b'=').next().unwrap_or_default();
    let name = decoded(name);
    excluded.iter().any(|excluded_name| excluded_name.as_bytes() == name)
}

/// The names that `paths` can have in a form: `meta.at` itself, and `meta[at]`.
pub(super) fn field_names(paths: &[String]) -> Vec<String> {
    let nested = paths.iter().filter_map(|path| in_brackets(path));
    paths.iter().cloned().chain(nested).collect()
}

/// `a[b][c]` for `a.b.c`, as Rails, PHP and Stripe write nested fields. `None` if `path` has no
/// dot.
pub(crate) fn in_brackets(path: &str) -> Option<String> {
    let (first, rest) = path.split_once('.')?;
    Some(format!("{first}[{}]", rest.replace('.', "][")))
}

/// Decodes `%xx` and `+`. Invalid escapes stay unchanged.
pub(crate) fn decoded(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    // Split before decoding, so that `%2B` stays a plus sign.
    for (index, word) in text.split(|byte| *byte == b'+').enumerate() {
        if index > 0 {
            out.push(b' ');
        }
        out.extend(percent_decode(word));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(query: &str, excluded: &[&str]) -> String {
        let excluded: Vec<_> = excluded.iter().map(|name| (*name).to_owned()).collect();
        String::from_utf8(without(query.as_bytes(), &excluded)).unwrap()
    }

    #[test]
    fn excluded_parameters_match_by_their_whole_decoded_name() {
        assert_eq!(kept("a=1&sig=x&b=2&sig=y&sig", &["sig"]), "a=1&b=2");
        assert_eq!(kept("s%69g=x&signature=1&xsig=2", &["sig"]), "signature=1&xsig=2");
        assert_eq!(kept("my+sig=x&my%20sig=y&a", &["my sig"]), "a");
        assert_eq!(kept("sig=x", &["sig"]), "");
        assert_eq!(kept("", &["sig"]), "");
    }

    #[test]
    fn query_parameters_that_are_not_excluded_keep_their_order_and_encoding() {
        assert_eq!(kept("b=%41&a=1&&b=+", &["c"]), "b=%41&a=1&&b=+");
        assert_eq!(kept("sig=1", &[]), "sig=1");
        assert_eq!(kept("%zz=1&%=2&%4", &["sig"]), "%zz=1&%=2&%4");
    }
}
