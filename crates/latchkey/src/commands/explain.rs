//! `latchkey explain`: looks up an error code, alert, setting or other name, and prints its meaning
//! and what to do.

use clap::Args;
use serde_json::json;

use super::shared::failure::Failure;
use crate::explanations::{Entry, Topic, plain, topics};
use crate::output::{print, print_json};
use crate::text;

const SUGGESTIONS_MAX: usize = 5;
const SIMILARITY_MIN: f64 = 0.6;
/// A name this short is part of too many others to suggest them.
const SHORT_NAME_LENGTH: usize = 2;
const NAME_CHARACTERS_MAX: usize = 100;

/// The arguments of `explain`.
#[derive(Args, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct ExplainArguments {
    /// A name from a message, such as idempotency-key-reused, still_working or LatchkeyFinding
    #[arg(allow_hyphen_values = true)]
    name: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &ExplainArguments) -> Result<(), Failure> {
    let topics = topics();
    let mut found: Vec<_> = topics
        .iter()
        .flat_map(|topic| topic.entries.iter().map(move |entry| (topic, entry)))
        .collect();
    if let Some(name) = &arguments.name {
        found = find(&found, &text::cut(name, NAME_CHARACTERS_MAX))?;
    }

    if arguments.json {
        let explanations: Vec<_> =
            found.iter().map(|(topic, entry)| as_json(topic, entry)).collect();
        print_json(&json!({"explanations": explanations}).to_string());
    } else if arguments.name.is_some() {
        let texts: Vec<_> = found.iter().map(|(topic, entry)| as_text(topic, entry)).collect();
        print(&texts.join("\n\n"));
    } else {
        for Topic { title, entries, .. } in &topics {
            let names: Vec<_> = entries.iter().map(|entry| entry.name.as_str()).collect();
            print(&format!("{title}:\n  {}\n\n", names.join("\n  ")));
        }
    }
    Ok(())
}

fn as_json(topic: &Topic, entry: &Entry) -> serde_json::Value {
    json!({
        "name": entry.name,
        "topic": topic.title,
        "meaning": plain(&entry.meaning),
        "remedy": plain(&entry.remedy),
    })
}

fn as_text(Topic { title, page, .. }: &Topic, entry: &Entry) -> String {
    format!(
        "{}\n\n{}\n\nWhat to do: {}\n\n{title}: docs/{page}\n",
        entry.name,
        plain(&entry.meaning),
        plain(&entry.remedy)
    )
}

/// The entries with this name, or else the fields that end with it. If there are none, the error
/// suggests similar names.
fn find<'a>(
    all: &[(&'a Topic, &'a Entry)],
    name: &str,
) -> Result<Vec<(&'a Topic, &'a Entry)>, Failure> {
    let wanted = normalized(name);
    let exact = select(all, |known| known == wanted);
    if !exact.is_empty() {
        return Ok(exact);
    }

    // `timeout_ms` finds `execute.timeout_ms` and `state.timeout_ms`.
    let ending = format!(".{wanted}");
    let by_ending = select(all, |known| known.ends_with(&ending));
    if !by_ending.is_empty() {
        return Ok(by_ending);
    }

    let names = similar_names(all, &wanted);
    let suggestion = if names.is_empty() {
        String::new()
    } else {
        format!(" Did you mean {}?", names.join(" or "))
    };
    Err(Failure::Usage(format!(
        "Unknown name `{}`.{suggestion} `latchkey explain` lists all names.",
        text::shown(name)
    )))
}

/// The entries whose normalized name `fits`.
fn select<'a>(
    all: &[(&'a Topic, &'a Entry)],
    fits: impl Fn(&str) -> bool,
) -> Vec<(&'a Topic, &'a Entry)> {
    all.iter().copied().filter(|(_, entry)| fits(&normalized(&entry.name))).collect()
}

/// The names to suggest for the normalized name `wanted`, with the most similar first.
fn similar_names<'a>(all: &[(&'a Topic, &'a Entry)], wanted: &str) -> Vec<&'a str> {
    let mut similar = Vec::new();
    for &(_, entry) in all {
        let known = normalized(&entry.name);
        let similarity = strsim::normalized_damerau_levenshtein(&known, wanted);
        let is_part = wanted.len() > SHORT_NAME_LENGTH && known.contains(wanted);
        if similarity >= SIMILARITY_MIN || is_part {
            similar.push((similarity, entry.name.as_str()));
        }
    }

    similar.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    let mut names: Vec<_> = similar.iter().take(SUGGESTIONS_MAX).map(|(_, name)| *name).collect();
    names.dedup();
    names
}

/// People paste a name as they see it: as `error[name]`, a flag, a variable, an error's `type`,
/// or `rules[0].ttl_s`. So keep only letters and dots, and drop a known prefix:
/// `Idempotency-Key-Reused` becomes `keyreused`.
fn normalized(name: &str) -> String {
    // An error's `type` is a URL, whose name follows the last `/` or `#`.
    let name = name.rsplit(['/', '#']).next().unwrap_or(name).to_ascii_lowercase();
    let name = ["error[", "warning[", "note["]
        .iter()
        .find_map(|start| name.strip_prefix(start))
        .unwrap_or(&name);
    let letters: String = name
        .chars()
        .filter(|character| character.is_ascii_lowercase() || *character == '.')
        .collect();
    let rest =
        ["idempotency", "latchkey", "rules."].iter().find_map(|start| letters.strip_prefix(start));
    rest.unwrap_or(&letters).trim_matches('.').to_owned()
}
