//! The variants of a fingerprint's settings (its *recipe*) under which a key may be stored.

use crate::fingerprint::{BodyMode, DottedNames, Format, Parts, Recipe, format, json};

impl Recipe {
    /// The forms under which releases up to 0.9.0 have stored `request`. They compared only what the
    /// rule wrote, and the headers that its profile implied: `profile_headers`.
    #[must_use]
    pub fn without_implied(&self, profile_headers: &[&str], request: &Parts<'_>) -> Vec<Self> {
        let mut variants = self.variants(request);
        // The rule may have written `normalize` back then, and have left it to the default since.
        if self.has_default_formats && request.is_multipart() {
            variants.extend(self.with_default_formats().variants(request).into_iter().take(1));
        }

        let with_headers =
            variants.iter().filter_map(|recipe| recipe.with_headers(profile_headers));
        let with_headers: Vec<_> = with_headers.collect();
        [with_headers, variants].concat()
    }

    /// The forms that these fingerprint settings have had. A new key uses the first.
    ///
    /// Under `normalize: ["multipart"]`, 0.3.0 compared a multipart batch request by its bytes. So
    /// comparing part by part is a second variant, which comes first only for requests that need it.
    ///
    /// 0.4.0 did not exclude JSON members with a dot in their name. 0.5.0 excluded them, but stored
    /// the same checksum as 0.4.0.
    #[must_use]
    pub fn variants(&self, request: &Parts<'_>) -> Vec<Self> {
        let mut variants = self.multipart_variants(request);
        let reads_json = matches!(self.body, BodyMode::Json | BodyMode::JsonValues);
        if !reads_json || !self.body_exclude.iter().any(|path| path.contains('.')) {
            return variants;
        }

        // For `body_exclude: ["meta.ts"]`: whether this body may have a member named `meta.ts`. If
        // so, the variants that exclude it come first.
        let are_excluded = json::is_json(request.content_type)
            && self.body_exclude.iter().any(|path| json::may_have_dotted_name(request.body, path));
        let current = self.with_dotted_names(DottedNames { are_excluded, is_in_checksum: true });
        if are_excluded {
            let as_in_0_5 =
                self.with_dotted_names(DottedNames { are_excluded, is_in_checksum: false });
            variants.splice(..0, [current, as_in_0_5]);
        } else {
            // Also fingerprint with dotted JSON member names excluded, because the key's first
            // request may have had one. Otherwise no settings checksum would match the stored one,
            // and a reused key would look like a rule change.
            variants.push(current);
        }
        variants
    }

    fn with_dotted_names(&self, dotted_names: DottedNames) -> Self {
        Self { dotted_names, ..self.clone() }
    }

    /// These settings, and under `normalize: ["multipart"]` also those that compare part by part.
    /// The one that a new key should use comes first.
    fn multipart_variants(&self, request: &Parts<'_>) -> Vec<Self> {
        if !self.normalize.contains(&Format::Multipart) || self.body == BodyMode::Ignore {
            return vec![self.clone()];
        }

        let mut by_parts = self.clone();
        by_parts.normalize.retain(|format| *format != Format::Multipart);
        by_parts.normalize.push(Format::MultipartByParts);

        if format::needs_parts(request, &self.body_exclude) {
            vec![by_parts, self.clone()]
        } else {
            vec![self.clone(), by_parts]
        }
    }
}
