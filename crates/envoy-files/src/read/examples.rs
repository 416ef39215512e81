//! Generates an example for each kind of path that rules and routes can tell apart, for
//! `latchkey check` to match.
//!
//! All patterns run as one automaton. A search of its states finds every combination that can
//! match.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};

use latchkey_core::config::{Match, PathMatch};
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};

/// The search gives up after this many states. Some short patterns have millions.
const STATES_MAX: usize = 50_000;
/// Many plain patterns need states in proportion to their size, so the limit grows with them.
const STATES_PER_PATTERN_BYTE: usize = 4;
const CACHE_BYTES_PER_STATE: usize = 1_400;

/// How many texts [`matched_by`] returns.
const TEXTS_MAX: usize = 16;
/// How many texts [`matched_by`] follows through one state.
const VISITS_MAX: usize = 8;
/// How many texts [`matched_by`] tries.
const STEPS_MAX: usize = 2_000;

/// Matches *plain* paths: those without parameters, dot segments and empty segments.
///
/// Rules also match the other paths in their resolved form, so `/a/../b` is a poor example. With
/// this extra pattern, plain paths are kinds of their own, and get their own examples.
const PLAIN: &str = r"(/\.*[^/.;][^/;]*)+";

/// A regular expression for each of the rule's paths.
pub(crate) fn patterns(matches: &Match) -> impl Iterator<Item = String> {
    let flag = if matches.ignore_case { "i" } else { "" };
    matches.paths.iter().map(move |path| match path {
        PathMatch::Prefix(prefix) => format!("(?{flag}:{}.*)", literal(prefix)),
        PathMatch::Exact(path) => format!("(?{flag}:{})", literal(path)),
        PathMatch::Regex(regex) => format!("(?{flag}:{})", regex.pattern()),
    })
}

/// A pattern that matches only `text`.
pub(crate) fn literal(text: &str) -> String {
    let mut pattern = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || byte == b'/' {
            pattern.push(byte.into());
        } else {
            pattern += &format!(r"\x{byte:02x}");
        }
    }
    pattern
}

/// Whether `pattern` can match `text`, or with `is_prefix` anything that begins with it. `None` if
/// we cannot tell.
pub(super) fn can_match(
    pattern: &str,
    text: &str,
    is_prefix: bool,
    ignores_case: bool,
) -> Option<bool> {
    // Without Unicode, `.` takes one byte, and Envoy's takes one character.
    if !text.is_ascii() {
        return None;
    }

    let syntax = syntax::Config::new().unicode(false).utf8(false).case_insensitive(ignores_case);
    let dfa = DFA::builder().syntax(syntax).build(pattern).ok()?;

    let cache = &mut dfa.create_cache();
    let mut state = dfa.start_state(cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
    for byte in text.bytes() {
        state = dfa.next_state(cache, state, byte).ok()?;
    }

    Some(if is_prefix {
        !state.is_dead()
    } else {
        dfa.next_eoi_state(cache, state).ok()?.is_match()
    })
}

/// An example path for each combination of `patterns` that a path can match, with and without a
/// final slash. Plain and short ones come first. `None` if the patterns are too complex.
pub(crate) fn of(patterns: &BTreeSet<String>) -> Option<Vec<String>> {
    let patterns = patterns.iter().map(String::as_str).chain([PLAIN]);
    let patterns: Vec<_> = patterns.map(|pattern| format!("(?:{pattern})$")).collect();
    let pattern_bytes: usize = patterns.iter().map(String::len).sum();
    let states_max = STATES_MAX + pattern_bytes * STATES_PER_PATTERN_BYTE;
    let config =
        DFA::config().match_kind(MatchKind::All).cache_capacity(states_max * CACHE_BYTES_PER_STATE);
    let dfa = DFA::builder()
        // Clearing the cache would invalidate the states in the queue.
        .configure(config.minimum_cache_clear_count(Some(0)))
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .build_many(&patterns)
        .ok()?;

    let cache = &mut dfa.create_cache();
    let start = dfa.start_state(cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
    let root = dfa.next_state(cache, start, b'/').ok()?;
    // All bytes of a class lead to the same state, so the most readable byte stands for its class.
    let mut bytes = path_bytes();
    let mut classes = HashSet::new();
    bytes.retain(|byte| classes.insert(dfa.byte_classes().get(*byte)));

    let mut queue = VecDeque::from([(root, "/".to_owned())]);
    let mut seen = HashSet::new();
    let mut kinds = HashSet::new();
    let mut examples = Vec::new();
    while let Some((state, path)) = queue.pop_front() {
        // Rules also match a path without its final slash.
        let slash = dfa.next_state(cache, state, b'/').ok()?;
        // A path's kind is the set of patterns that match it. Each new kind gets an example.
        if kinds.insert([matching(&dfa, cache, state)?, matching(&dfa, cache, slash)?]) {
            examples.extend([path.clone(), format!("{path}/")]);
        }

        for &byte in &bytes {
            let next = dfa.next_state(cache, state, byte).ok()?;
            if seen.insert(next) {
                queue.push_back((next, format!("{path}{}", char::from(byte))));
            }
        }
        if seen.len() > states_max {
            return None;
        }
    }

    // Plain paths come first, so that messages show them.
    examples.sort_by_key(|path| path.contains(';') || path.contains("//") || path.contains("/."));
    Some(examples)
}

/// Some short texts that a pattern matches as a whole, such as `/v0/` and `/v1/` for `^/v[0-9]+/`.
pub(crate) fn matched_by(pattern: &str) -> Option<Vec<String>> {
    let config = DFA::config().match_kind(MatchKind::All).minimum_cache_clear_count(Some(0));
    let dfa = DFA::builder()
        .configure(config)
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .build(pattern)
        .ok()?;
    let cache = &mut dfa.create_cache();
    let start = dfa.start_state(cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;

    let bytes = path_bytes();
    let mut queue = VecDeque::from([(start, String::new())]);
    let mut visits = HashMap::new();
    let mut texts = Vec::new();
    for _ in 0..STEPS_MAX {
        if texts.len() >= TEXTS_MAX {
            break;
        }
        let Some((state, text)) = queue.pop_front() else { break };

        let is_match = dfa.next_eoi_state(cache, state).ok()?.is_match();
        // After a match, only another segment can make a difference.
        let fits = |byte: &&u8| match **byte {
            b'/' => !text.ends_with('/'),
            _ => !is_match,
        };

        for &byte in bytes.iter().filter(fits) {
            let next = dfa.next_state(cache, state, byte).ok()?;
            let count = visits.entry(next).or_insert(0);
            if !next.is_dead() && *count < VISITS_MAX {
                *count += 1;
                queue.push_back((next, format!("{text}{}", char::from(byte))));
            }
        }

        if is_match {
            texts.push(text);
        }
    }

    Some(texts)
}

/// The bytes that a path can have, the most readable first.
fn path_bytes() -> Vec<u8> {
    let mut bytes: Vec<_> = (b'!'..=b'~').filter(|byte| !b"?#".contains(byte)).collect();
    bytes.sort_by_key(|byte| (!byte.is_ascii_lowercase(), !byte.is_ascii_alphanumeric()));
    bytes
}

/// The patterns that match a path that ends in this state.
fn matching(dfa: &DFA, cache: &mut Cache, state: LazyStateID) -> Option<BTreeSet<usize>> {
    let end = dfa.next_eoi_state(cache, state).ok()?;
    let count = if end.is_match() { dfa.match_len(cache, end) } else { 0 };
    Some((0..count).map(|index| dfa.match_pattern(cache, end, index).as_usize()).collect())
}
