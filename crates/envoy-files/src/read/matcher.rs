//! Reads a route's `match` as Envoy does (`RouteEntryImplBase::matchRoute` and its subclasses in
//! `source/common/router/config_impl.cc`).
//!
//! We decide the path and the method. Every other field is a condition that a request may or may
//! not meet, also a field that Envoy adds one day. So a route hides a later one only if it surely
//! takes the request.

use latchkey_core::config::{PathMatch, Rule};
use regex_lite::Regex;

use super::examples::{self, literal};
use super::starts::start_of_regex;
use crate::node::{Node, has_placeholder};

/// The fields that only say which paths a route takes.
const PATH_FIELDS: [&str; 6] = [
    "case_sensitive",
    "path",
    "path_match_policy",
    "path_separated_prefix",
    "prefix",
    "safe_regex",
];

/// A client can send these with `X-HTTP-Method-Override: POST`, which the filter guards too.
pub(crate) const ANY_METHOD: [&str; 7] =
    ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// What a wildcard of a path template takes (`kLiteral` in `uri_template_internal.cc`).
const TEMPLATE_SIGNS: &str = "-a-zA-Z0-9._~%!$&'()+,;:@=*";

/// How many of a Latchkey rule's requests match a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Overlap {
    /// None.
    None,
    /// Possibly some.
    Some,
    /// All that no earlier route matches.
    All,
}

/// The `match` of a route, or of a rule of `jwt_authn`.
pub(crate) struct Matcher<'a> {
    paths: Paths<'a>,
    ignores_case: bool,
    methods: Vec<MethodTest<'a>>,
    has_conditions: bool,
}

#[derive(Clone, Copy)]
enum Paths<'a> {
    Prefix(&'a str),
    Exact(&'a str),
    /// This path and everything below it.
    Separated(&'a str),
    Regex(&'a str),
    Template(&'a str),
    Unknown,
}

/// A condition on the header `:method`.
struct MethodTest<'a> {
    regex: Regex,
    is_inverted: bool,
    /// The only method that passes.
    only: Option<&'a str>,
}

/// How many of the rule's requests for `path` match this route. `None` stands for any path.
pub(crate) fn overlap(route: &Node<'_>, rule: &Rule, path: Option<&PathMatch>) -> Overlap {
    let Some(matcher) = Matcher::of(route) else { return Overlap::Some };
    let methods: Vec<_> = rule.matches.all_methods().collect();
    let taken = methods.iter().filter(|method| matcher.has_method(method)).count();
    let by_method = Overlap::new(taken == methods.len() && !matcher.has_conditions, taken > 0);
    by_method.min(matcher.by_path(path, rule.matches.ignore_case))
}

impl Overlap {
    /// From whether the route surely takes `all` requests, and whether it may take `some`.
    const fn new(all: bool, some: bool) -> Self {
        match (all, some) {
            (true, _) => Self::All,
            (false, true) => Self::Some,
            (false, false) => Self::None,
        }
    }
}

impl<'a> Matcher<'a> {
    /// `None` if the route has no `match`.
    pub(crate) fn of(route: &Node<'a>) -> Option<Self> {
        let matches = route.get("match")?;
        let mut methods = Vec::new();
        let mut has_conditions = false;
        for (name, field) in matches.fields() {
            if name == "headers" {
                let tests: Vec<_> = field.list().iter().map(MethodTest::of).collect();
                has_conditions |= tests.is_empty() || tests.iter().any(Option::is_none);
                methods.extend(tests.into_iter().flatten());
            } else if name == "connect_matcher" {
                methods.extend(MethodTest::exactly("CONNECT"));
            } else {
                has_conditions |= !PATH_FIELDS.contains(&name.as_str());
            }
        }

        let (paths, ignores_case) = match boolean_or(&matches, "case_sensitive", true) {
            Some(is_sensitive) => (Paths::of(&matches), !is_sensitive),
            None => (Paths::Unknown, false),
        };
        Some(Self { paths, ignores_case, methods, has_conditions })
    }

    /// From a `StringMatcher` for the path, as RBAC has.
    pub(crate) fn of_path(path: &Node<'a>) -> Self {
        Self {
            paths: path.text("exact").map_or_else(|| Paths::of(path), Paths::Exact),
            ignores_case: path.is_true("ignore_case"),
            methods: Vec::new(),
            has_conditions: false,
        }
    }

    /// The largest overlap with one of the rule's paths.
    pub(crate) fn overlap_with_paths(&self, rule: &Rule) -> Overlap {
        let paths = rule.matches.paths.iter();
        paths
            .map(|path| self.by_path(Some(path), rule.matches.ignore_case))
            .max()
            .unwrap_or(Overlap::Some)
    }

    /// Whether it asks for more than the path and the method.
    pub(crate) const fn has_conditions(&self) -> bool {
        self.has_conditions
    }

    pub(crate) const fn asks_for_method(&self) -> bool {
        !self.methods.is_empty()
    }

    pub(crate) fn has_method(&self, method: &str) -> bool {
        self.methods.iter().all(|test| test.regex.is_match(method) != test.is_inverted)
    }

    /// The method, if it names exactly one.
    pub(crate) fn only_method(&self) -> Option<&'a str> {
        self.methods.iter().find_map(|test| test.only)
    }

    /// How all its paths begin, apart from case. Empty for a pattern, or if the paths are unknown.
    pub(crate) const fn start(&self) -> &'a str {
        match self.paths {
            Paths::Prefix(path) | Paths::Exact(path) | Paths::Separated(path) => path,
            Paths::Regex(_) | Paths::Template(_) | Paths::Unknown => "",
        }
    }

    /// Like [`Self::start`], but also for a pattern.
    pub(crate) fn common_start(&self) -> &'a str {
        match self.paths {
            Paths::Regex(pattern) => start_of_regex(pattern),
            Paths::Template(template) if template.is_ascii() => {
                template.split(['{', '}', '*']).next().unwrap_or_default()
            }
            Paths::Prefix(path) | Paths::Exact(path) | Paths::Separated(path) => path,
            Paths::Template(_) | Paths::Unknown => "",
        }
    }

    /// Its paths, without their query. `None` if we cannot tell.
    pub(crate) fn path_regex(&self) -> Option<Regex> {
        let flag = if self.ignores_case { "i" } else { "" };
        let pattern = match self.paths {
            Paths::Prefix(path) => format!("(?{flag}:{}).*", literal(path)),
            Paths::Exact(path) => format!("(?{flag}:{})", literal(path)),
            Paths::Separated(path) => format!("(?{flag}:{})(/.*)?", literal(path)),
            // Envoy applies `case_sensitive` to neither of these.
            Paths::Regex(path) => path.to_owned(),
            Paths::Template(path) => of_template(path),
            Paths::Unknown => return None,
        };
        Regex::new(&format!("^(?:{pattern})$")).ok()
    }

    /// The rule's `path`, spelled with this route's capitals. `None` if the route has no capitals,
    /// or cannot take the path.
    ///
    /// This is for a rule that ignores case. Its `/api/pay` ends at a route for `/api/`, but
    /// `/API/pay` goes on to a later route for `/API/`. So callers have to follow that spelling
    /// too.
    pub(crate) fn respell(&self, path: &PathMatch) -> Option<PathMatch> {
        let rule_ignores_case = true;
        let own = self.start();
        let has_capitals = own.contains(|letter: char| letter.is_ascii_uppercase());
        if !has_capitals || self.by_path(Some(path), rule_ignores_case) == Overlap::None {
            return None;
        }

        let respelled = |text: &str| format!("{own}{}", text.get(own.len()..).unwrap_or_default());
        match (path, self.paths) {
            (PathMatch::Regex(regex), _) => self.respell(&fixed_start(regex.template()?)),
            (PathMatch::Exact(text), _) | (PathMatch::Prefix(text), Paths::Exact(_)) => {
                Some(PathMatch::Exact(respelled(text)))
            }
            (PathMatch::Prefix(text), _) => Some(PathMatch::Prefix(respelled(text))),
        }
    }

    /// How many of the requests for a rule's `path` this route takes. `None` stands for any path.
    ///
    /// A route can only take all of them if it matches the rule's own spelling. If the rule ignores
    /// case, a route with other capitals takes some.
    fn by_path(&self, path: Option<&PathMatch>, rule_ignores_case: bool) -> Overlap {
        let (rule_path, is_prefix) = match (path, self.paths) {
            (_, Paths::Prefix("" | "/")) => return Overlap::All,
            (Some(PathMatch::Prefix(text)), _) => (text.as_str(), true),
            (Some(PathMatch::Exact(text)), _) => (text.as_str(), false),
            (Some(PathMatch::Regex(regex)), _) => {
                return match regex.template() {
                    Some(template) => self.by_template(template, rule_ignores_case),
                    None => self.by_regex_of_rule(regex.pattern()),
                };
            }
            (None, _) => return Overlap::Some,
        };
        if matches!(self.paths, Paths::Regex(_) | Paths::Template(_)) {
            return self.by_pattern(rule_path, is_prefix, rule_ignores_case);
        }

        let as_route_compares = self.by_text(rule_path, is_prefix, self.ignores_case);
        let as_rule_compares = self.by_text(rule_path, is_prefix, rule_ignores_case);
        // Only the route's own comparison can give `All`.
        as_route_compares.max(as_rule_compares.min(Overlap::Some))
    }

    /// For a route with a literal path, and the `path` or the prefix of a rule.
    fn by_text(&self, path: &str, is_prefix: bool, ignores_case: bool) -> Overlap {
        let fold =
            |text: &str| if ignores_case { text.to_ascii_lowercase() } else { text.to_owned() };
        let path = fold(path);
        let own = fold(self.start());

        let is_equal = !is_prefix && path == own;
        let takes_all = match self.paths {
            Paths::Prefix(_) => path.starts_with(&own),
            Paths::Exact(_) => is_equal,
            Paths::Separated(_) => is_equal || path.starts_with(&format!("{own}/")),
            Paths::Regex(_) | Paths::Template(_) | Paths::Unknown => return Overlap::Some,
        };
        Overlap::new(takes_all, is_prefix && own.starts_with(&path))
    }

    /// For a route with a regular expression or a template, and the `path` or the prefix of a rule.
    fn by_pattern(&self, path: &str, is_prefix: bool, rule_ignores_case: bool) -> Overlap {
        let Some(regex) = self.path_regex() else { return Overlap::Some };
        let can_match = examples::can_match(regex.as_str(), path, is_prefix, rule_ignores_case);
        Overlap::new(!is_prefix && regex.is_match(path), can_match.unwrap_or(true))
    }

    /// For a rule whose path is the regular expression `pattern`. The result is never `All`.
    fn by_regex_of_rule(&self, pattern: &str) -> Overlap {
        let is_prefix = true;
        let ignores_case = true;
        let can_match = examples::can_match(
            &format!("^(?:{pattern})$"),
            plain_start(self.start()),
            is_prefix,
            ignores_case,
        );
        Overlap::new(false, can_match.unwrap_or(true))
    }

    /// For a rule's path such as `/carts/{cart}/pay`. The route `/carts/7` takes some of it, as
    /// `/carts/7/pay` shows: each name gets the route's own segment.
    fn by_template(&self, template: &str, rule_ignores_case: bool) -> Overlap {
        let overlap = |path| self.by_path(Some(&path), rule_ignores_case);
        if matches!(self.paths, Paths::Regex(_) | Paths::Template(_)) {
            return overlap(fixed_start(template));
        }

        let mut route_segments = self.start().split('/');
        let mut filled = Vec::new();
        for segment in template.trim_end_matches('/').split('/') {
            let route_segment = route_segments.next().unwrap_or_default();
            filled.push(if segment.contains('{') { route_segment } else { segment });
        }
        let nearest = filled.join("/");

        // A rule's template also matches with these endings.
        let ends = ["", "/", ".json", ".json/", ".xml", ".xml/"];
        let spellings = ends.map(|end| overlap(PathMatch::Exact(format!("{nearest}{end}"))));
        let takes_all = overlap(fixed_start(template)) == Overlap::All;
        let takes_some = spellings.iter().any(|overlap| *overlap != Overlap::None);
        Overlap::new(takes_all, takes_some)
    }
}

/// The part of a route's `start` that can show that a rule's regular expression does not match.
///
/// Rules also match a path in its resolved form, which can differ from the first `.`, `;` or `%` on.
pub(super) fn plain_start(start: &str) -> &str {
    let plain = start.split(['.', ';', '%', '?']).next().unwrap_or_default();
    if plain.is_ascii() { plain.trim_end_matches('/') } else { "" }
}

/// The whole segments of a rule's template before its first name.
pub(super) fn start_of_template(template: &str) -> &str {
    let fixed = template.split('{').next().unwrap_or_default();
    &fixed[..fixed.rfind('/').map_or(0, |slash| slash + 1)]
}

/// What all paths of a rule's template begin with.
fn fixed_start(template: &str) -> PathMatch {
    PathMatch::Prefix(template.split('{').next().unwrap_or_default().to_owned())
}

impl<'a> Paths<'a> {
    fn of(matches: &Node<'a>) -> Self {
        let text = |field: &str| matches.text(field).filter(|path| !has_placeholder(path));
        text("prefix")
            .map(Self::Prefix)
            .or_else(|| text("path").map(Self::Exact))
            .or_else(|| text("path_separated_prefix").map(Self::Separated))
            .or_else(|| text("safe_regex.regex").map(Self::Regex))
            .or_else(|| text("path_match_policy.typed_config.path_template").map(Self::Template))
            .unwrap_or(Self::Unknown)
    }
}

impl<'a> MethodTest<'a> {
    fn exactly(method: &'a str) -> Option<Self> {
        let regex = Regex::new(&format!("^{}$", literal(method))).ok()?;
        Some(Self { regex, is_inverted: false, only: Some(method) })
    }

    /// `None` for another header, and for a test that we cannot read.
    fn of(header: &Node<'a>) -> Option<Self> {
        if !header.text("name")?.eq_ignore_ascii_case(":method") {
            return None;
        }

        let is_inverted = boolean_or(header, "invert_match", false)?;
        let ignores_case = boolean_or(header, "string_match.ignore_case", false)?;
        let pattern = header_pattern(header, ignores_case)?;

        let exact = header_operand(header, "exact", "exact_match");
        let only = if is_inverted || ignores_case { None } else { exact };
        Some(Self { regex: Regex::new(&format!("^(?:{pattern})$")).ok()?, is_inverted, only })
    }
}

/// The boolean in `field`, or `default` if the field is missing. `None` if it is unreadable.
fn boolean_or(node: &Node<'_>, field: &str, default: bool) -> Option<bool> {
    if node.at(field).is_none() { Some(default) } else { node.boolean(field) }
}

/// A regular expression for the values that Envoy's `HeaderMatcher` accepts.
fn header_pattern(header: &Node<'_>, ignores_case: bool) -> Option<String> {
    let flag = if ignores_case { "i" } else { "" };
    for (field, before, after) in
        [("exact", "", ""), ("prefix", "", ".*"), ("suffix", ".*", ""), ("contains", ".*", ".*")]
    {
        if let Some(text) = header_operand(header, field, &format!("{field}_match")) {
            return Some(format!("{before}(?{flag}:{}){after}", literal(text)));
        }
    }
    header_operand(header, "safe_regex.regex", "safe_regex_match.regex").map(str::to_owned)
}

/// The text with which a `HeaderMatcher` compares: `field` of its `string_match`, or else its own
/// `superseded_field`. `None` if the text is empty or has a placeholder.
fn header_operand<'a>(header: &Node<'a>, field: &str, superseded_field: &str) -> Option<&'a str> {
    let text =
        header.text(&format!("string_match.{field}")).or_else(|| header.text(superseded_field));
    text.filter(|value| !value.is_empty() && !has_placeholder(value))
}

/// The pattern of a template such as `/orders/{id}/files/{name=**}`.
fn of_template(template: &str) -> String {
    let segment = format!("[{TEMPLATE_SIGNS}]+");
    let rest = format!("[{TEMPLATE_SIGNS}/]*");

    let mut pattern = String::new();
    // Braces alternate, so every second part is a variable.
    for (index, part) in template.split(['{', '}']).enumerate() {
        let glob =
            if index % 2 == 0 { part } else { part.split_once('=').map_or("*", |(_, glob)| glob) };
        let segments = |text: &str| text.split('*').map(literal).collect::<Vec<_>>().join(&segment);
        pattern += &glob.split("**").map(segments).collect::<Vec<_>>().join(&rest);
    }
    pattern
}
