//! Our limits for a YAML or JSON document. `docs/performance.md` lists them.
//!
//! A small file can expand to billions of values through aliases. So the document is measured first,
//! without expanding it. The parser's own limits are raised to match ours.

use std::collections::HashMap;

use serde_saphyr::granit_parser::{ErrorKind, Event, Parser};
use serde_saphyr::{NonFiniteFloatPolicy, Options, alias_limits, budget, options};

/// Names count as values. A plain route has about ten, and `--into` repeats each route once.
const VALUES_MAX: usize = 4_000_000;

const TEXT_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Reading and editing recurse once for each level. Envoy itself refuses fewer levels.
const DEPTH_MAX: usize = 128;

/// The size of a value, with its aliases expanded.
#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    text_bytes: usize,
    /// How many lists and maps it has within each other.
    depth: usize,
}

/// A list or a map that has not ended yet.
struct Open {
    anchor_id: usize,
    /// The size of the document before this value.
    before: Size,
    /// The greatest depth among its members.
    depth: usize,
}

/// Checks that a document is within the limits. Invalid syntax is left to the reader.
///
/// # Errors
/// The limit that the document exceeds, with the line and a remedy.
pub(crate) fn check_limits(text: &str) -> Result<(), String> {
    let mut total = Size::default();
    let mut open: Vec<Open> = Vec::new();
    let mut anchors: HashMap<usize, Size> = HashMap::new();

    for parsed in Parser::new_from_str(text.trim_start_matches('\u{feff}')) {
        let (event, span) = match parsed {
            Ok(parsed) => parsed,
            Err(error) if matches!(error.kind(), ErrorKind::RecursionLimitExceeded) => {
                return Err(too_deep(error.marker().line()));
            }
            Err(_) => return Ok(()),
        };

        #[expect(clippy::wildcard_enum_match_arm, reason = "no other event has a value")]
        let (anchor_id, size) = match event {
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                open.push(Open { anchor_id, before: total, depth: 0 });
                total.values += 1;
                (0, Size::default())
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let Some(Open { anchor_id, before, depth }) = open.pop() else { continue };
                let values = total.values - before.values;
                let text_bytes = total.text_bytes - before.text_bytes;
                (anchor_id, Size { values, text_bytes, depth: depth + 1 })
            }
            Event::Scalar { value, anchor_id, .. } => {
                let size = Size { values: 1, text_bytes: value.len(), depth: 0 };
                total.add(size);
                (anchor_id, size)
            }
            Event::Alias { anchor_id, .. } => {
                let size = anchors.get(&anchor_id).copied().unwrap_or_default();
                total.add(size);
                (0, size)
            }
            _ => continue,
        };

        // The parser gives the number 0 to a value without an anchor.
        if anchor_id != 0 {
            anchors.insert(anchor_id, size);
        }
        if let Some(parent) = open.last_mut() {
            parent.depth = parent.depth.max(size.depth);
        }

        if open.len() + size.depth > DEPTH_MAX {
            return Err(too_deep(span.start.line()));
        }
        if total.values > VALUES_MAX || total.text_bytes > TEXT_BYTES_MAX {
            return Err(format!("at line {}, {}", span.start.line(), too_large()));
        }
    }
    Ok(())
}

impl Size {
    const fn add(&mut self, other: Self) {
        self.values += other.values;
        self.text_bytes += other.text_bytes;
    }
}

pub(super) fn too_large() -> String {
    format!(
        "the document has more than {} million values or {} MiB of text, if each alias counts as a \
         copy. Remove aliases that repeat other aliases, or move routes into files of their own. \
         See docs/performance.md#envoys-files",
        VALUES_MAX / 1_000_000,
        TEXT_BYTES_MAX >> 20
    )
}

fn too_deep(line: usize) -> String {
    format!(
        "at line {line}, the document has more than {DEPTH_MAX} lists and maps within each other, \
         which Envoy refuses too. Look for a missing bracket. See docs/performance.md#envoys-files"
    )
}

/// Options under which the parser reads what [`check_limits`] accepts.
pub(super) fn parser_options() -> Options {
    // A list or a map has an event for its start, and another for its end.
    const EVENTS_MAX: usize = 4 * VALUES_MAX;

    options! {
        budget: budget! {
            max_events: EVENTS_MAX,
            max_nodes: 2 * VALUES_MAX,
            max_aliases: VALUES_MAX,
            max_anchors: VALUES_MAX,
            max_merge_keys: VALUES_MAX,
            max_recorded_anchor_events: EVENTS_MAX,
            max_recorded_anchor_bytes: 2 * TEXT_BYTES_MAX,
            max_total_scalar_bytes: TEXT_BYTES_MAX,
            max_depth: DEPTH_MAX,
            enforce_alias_anchor_ratio: false,
        },
        alias_limits: alias_limits! {
            max_total_replayed_events: EVENTS_MAX,
            max_replay_stack_depth: DEPTH_MAX,
        },
        // For Envoy, an id such as `12e4567` is a text.
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
    }
}

#[cfg(test)]
mod tests {
    use super::super::Yaml;

    #[test]
    fn many_values_may_share_an_anchor() {
        let uses = "- *a\n- { <<: *a }\n".repeat(11_000);
        let yaml = Yaml::read(&format!("- &a {{ b: 1 }}\n{uses}")).unwrap();
        assert_eq!(yaml.value[22_000]["b"], 1);
    }

    #[test]
    fn aliases_that_expand_too_far_are_refused_with_their_line() {
        for (first, line) in [("x".to_owned(), 8), ("x".repeat(100_000), 5)] {
            let mut bomb = format!("l0: &l0 {first}\n");
            for level in 1..12 {
                let items = vec![format!("*l{}", level - 1); 10].join(", ");
                bomb += &format!("l{level}: &l{level} [{items}]\n");
            }
            let error = Yaml::read(&bomb).unwrap_err().reason;
            assert!(error.starts_with(&format!("at line {line}, ")), "{error}");
            assert!(error.contains("4 million values or 256 MiB"), "{error}");
        }
    }

    #[test]
    fn depth_is_limited_in_brackets_in_blocks_and_through_aliases() {
        let around =
            |depth: usize, it: &str| format!("{}{it}{}", "[".repeat(depth), "]".repeat(depth));
        // Commands run on the main thread, whose stack is larger than a test's.
        let deepest = around(128, "x");
        let thread = std::thread::Builder::new().stack_size(8 << 20);
        assert!(thread.spawn(move || Yaml::read(&deepest).is_ok()).unwrap().join().unwrap());

        for deep in [
            around(129, "x"),
            around(100_000, "x"),
            "[".repeat(100_000),
            "- ".repeat(100_000),
            format!("a: &a {}\nb: {}", around(100, "x"), around(100, "*a")),
        ] {
            let error = Yaml::read(&deep).unwrap_err().reason;
            assert!(error.contains("more than 128 lists and maps"), "{error}");
        }
    }

    #[test]
    fn long_comments_and_ids_that_look_like_huge_numbers_are_read() {
        let comments = "  # a line\n".repeat(1_000);
        let text = format!("a:\n{comments}  -\n{comments}    12e4567\nb: [\n{comments}  c ]\n");
        assert_eq!(Yaml::read(&text).unwrap().value["a"][0], "12e4567");
    }
}
