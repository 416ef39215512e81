//! Whether a Lua script changes the path or the method, as far as its text shows.

use super::{Filter, Manager};

impl Manager<'_> {
    /// Whether a script replaces the path or the method. We cannot tell with what.
    pub(crate) fn rewrites_path(&self, filter: &Filter<'_>) -> bool {
        let names = self.written_headers(filter);
        names.iter().any(|arguments| {
            arguments.starts_with("\":path\"") || arguments.starts_with("\":method\"")
        })
    }

    /// Whether a script may write `:path` unseen: it computes a header's name, or has code in
    /// another file.
    pub(crate) fn may_rewrite_path(&self, filter: &Filter<'_>) -> bool {
        let is_computed = |arguments: &String| {
            let Some((start, rest)) =
                arguments.strip_prefix('"').and_then(|literal| literal.split_once('"'))
            else {
                return true;
            };
            // `"x-" .. name` is no pseudo-header, whatever follows.
            !rest.starts_with(',') && !start.starts_with(|first: char| first.is_ascii_alphabetic())
        };

        let code = self.code(filter);
        ["\"filename\":", "require(", "require\"", "dofile("]
            .iter()
            .any(|marker| code.contains(marker))
            || self.written_headers(filter).iter().any(is_computed)
    }

    /// Whether a script removes the header `name`, and does not write it again.
    pub(crate) fn script_removes(&self, filter: &Filter<'_>, name: &str) -> bool {
        let quoted = format!("\"{name}\"");
        self.code(filter).contains(&format!(":remove({quoted})"))
            && !self.written_headers(filter).iter().any(|arguments| arguments.starts_with(&quoted))
    }

    /// The settings and scripts of a user's Lua filter, as [`plain_code`].
    fn code(&self, filter: &Filter<'_>) -> String {
        if filter.kind != "Lua" || filter.is_carrier() {
            return String::new();
        }
        // The scripts are strings in JSON.
        let settings =
            self.settings(filter).replace("\\n", "").replace("\\t", "").replace("\\r", "");
        plain_code(&settings.replace('\\', ""))
    }

    /// For each call that writes a request header, the code after its `(`. That begins with the
    /// header's name, as in `":path",…`.
    fn written_headers(&self, filter: &Filter<'_>) -> Vec<String> {
        let code = self.code(filter);
        let mut arguments = Vec::new();
        // `code` has no white space, so this finds `function envoy_on_request` and `_response`.
        for function in code.split("functionenvoy_on_") {
            // Skip the handler of responses, up to the next `function`. That may be a helper which
            // serves requests too.
            let for_requests = match function.strip_prefix("response") {
                Some(handler) => handler.split_once("function").map_or("", |(_, rest)| rest),
                None => function,
            };
            for call in [":replace(", ".replace(", ":add("] {
                arguments.extend(for_requests.split(call).skip(1).map(str::to_owned));
            }
        }
        arguments
    }
}

/// `code` in lower case, without white space, and with `"` for each quote.
pub(crate) fn plain_code(code: &str) -> String {
    code.to_ascii_lowercase().replace(char::is_whitespace, "").replace('\'', "\"")
}
