//! Tells which requests go to the same endpoint: `POST /orders/17/pay` and `POST /orders/18/pay`
//! both go to `POST /orders/{id}/pay`.

use latchkey_basics::path::is_words;

/// Stands for a part of a path that does not read like words.
const ID: &str = "{id}";

/// The method and the path of a key's request. Both are empty if its rule stores no requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLine<'a> {
    /// Such as `POST`.
    pub method: &'a str,
    /// Without the query.
    pub path: &'a str,
}

/// Whether a filter selects a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathMatch {
    /// It does.
    Yes,
    /// It does not, but only because `{id}` never stands for a word. Otherwise `/v1/{id}` would
    /// select `/v1/refunds`.
    WordForId,
    /// It is another path.
    No,
}

impl<'a> RequestLine<'a> {
    /// Reads a key's `request`. For a webhook's event, further words follow the path.
    #[must_use]
    pub fn parse(request: &'a str) -> Self {
        let mut words = request.split(' ');
        let method = words.next().unwrap_or_default();
        let path = words.next().unwrap_or_default();
        Self { method, path }
    }

    /// Whether the request passes the filter for its `method`.
    #[must_use]
    pub fn has_method(self, method: Option<&str>) -> bool {
        method.is_none_or(|method| method.eq_ignore_ascii_case(self.method))
    }

    /// Compares the path with a filter's `pattern`, which has `{id}` for any id.
    #[must_use]
    pub fn compare_path(self, pattern: Option<&str>) -> PathMatch {
        let Some(pattern) = pattern else { return PathMatch::Yes };
        if pattern.split('/').count() != self.path.split('/').count() {
            return PathMatch::No;
        }

        let mut result = PathMatch::Yes;
        for (wanted, own) in pattern.split('/').zip(self.path.split('/')) {
            if wanted == own || wanted == without_ids(own) {
                continue;
            }

            // In `{id}:cancel`, only the part before the action can be an id.
            let action = own.find(':').map_or("", |colon| &own[colon..]);
            if wanted.strip_prefix(ID) != Some(action) {
                return PathMatch::No;
            }
            result = PathMatch::WordForId;
        }
        result
    }
}

/// `path` with `{id}` for each id. An action after a colon stays, as in `/jobs/{id}:cancel`.
#[must_use]
pub fn without_ids(path: &str) -> String {
    const SEPARATORS: [char; 2] = ['/', ':'];

    let mut endpoint = String::with_capacity(path.len());
    for piece in path.split_inclusive(SEPARATORS) {
        let part = piece.trim_end_matches(SEPARATORS);
        endpoint.push_str(if is_words(part.as_bytes()) { part } else { ID });
        endpoint.push_str(&piece[part.len()..]);
    }
    endpoint
}

/// One pattern for `paths` of the same endpoint. A segment that all of them share stays, because it
/// may only look like an id, as `oauth2` does.
pub(super) fn common_pattern<'a>(mut paths: impl Iterator<Item = &'a str>) -> String {
    let first = paths.next().unwrap_or_default();
    let mut pattern: Vec<_> = first.split('/').map(str::to_owned).collect();

    for path in paths {
        for (common, own) in pattern.iter_mut().zip(path.split('/')) {
            if common != own {
                *common = without_ids(own);
            }
        }
    }
    pattern.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_replaced_and_words_stay() {
        for (path, endpoint) in [
            ("/v1/messages", "/v1/messages"),
            ("/v1/orders/17/pay/", "/v1/orders/{id}/pay/"),
            ("/customers/cus_9s6XKzkNRiz8i3", "/customers/{id}"),
            ("/vms/b68244b2-39f9-866e-afc5-770868df2905:reboot", "/vms/{id}:reboot"),
            ("/users/maria%40example.org/zoë", "/users/{id}/{id}"),
            ("", ""),
        ] {
            assert_eq!(without_ids(path), endpoint);
        }
    }

    #[test]
    fn a_pattern_keeps_what_all_paths_share() {
        let paths = ["/oauth2/apps/1/keys/7", "/oauth2/apps/2/keys/7", "/oauth2/apps/1/keys/7"];
        assert_eq!(common_pattern(paths.into_iter()), "/oauth2/apps/{id}/keys/7");
    }

    #[test]
    fn a_path_selects_neither_longer_paths_nor_words_in_place_of_ids() {
        for (pattern, request, result) in [
            ("/orders/{id}", "POST /orders/17", PathMatch::Yes),
            ("/orders/17", "POST /orders/17", PathMatch::Yes),
            ("/hooks", "POST /hooks (invoice.paid)", PathMatch::Yes),
            ("/orders/{id}", "POST /orders/import", PathMatch::WordForId),
            ("/jobs/{id}:cancel", "POST /jobs/nightly:cancel", PathMatch::WordForId),
            ("/jobs/{id}:cancel", "POST /jobs/nightly:start", PathMatch::No),
            ("/users/{id}/pay", "POST /users/anna/refund", PathMatch::No),
            ("/orders/{id}", "POST /orders/17/refund", PathMatch::No),
            ("/orders/1", "POST /orders/17", PathMatch::No),
            ("/orders", "", PathMatch::No),
        ] {
            assert_eq!(
                RequestLine::parse(request).compare_path(Some(pattern)),
                result,
                "{request}"
            );
        }
    }
}
