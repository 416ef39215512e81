//! The manual's page of settings and environment variables says what the program says.

#[expect(dead_code, reason = "this page has no table with markers")]
#[path = "../../../tests/src/manual/generated.rs"]
mod generated;
#[expect(dead_code, reason = "the manual leaves out removed settings")]
#[path = "../src/config/table.rs"]
mod settings;

use generated::assert_generated;
use settings::{Kind, OTHER_VARIABLES, Row, SETTINGS};

/// Text from the help, as Markdown. Outside of backticks, `<file>` would be a tag.
fn markdown(text: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    for prose in parts.iter_mut().step_by(2) {
        let words = prose.split(' ').map(|word| {
            let flag = word.trim_end_matches(['.', ',', ':', ';']);
            if flag.starts_with("--") && !flag.contains('\n') {
                word.replacen(flag, &format!("`{flag}`"), 1)
            } else {
                word.replace('<', "&lt;").replace('*', "\\*")
            }
        });
        *prose = words.collect::<Vec<_>>().join(" ");
    }
    parts.join("`")
}

/// The same with a full stop. A default that only words can describe becomes a sentence of its own.
fn sentences(text: &str) -> String {
    let mut paragraphs = Vec::new();
    for paragraph in text.split("\n\n") {
        let paragraph = match paragraph.split_once(" [default: ") {
            Some((meaning, default)) => {
                format!("{meaning}. Default: {}", default.replacen(']', "", 1))
            }
            None => paragraph.to_owned(),
        };
        paragraphs.push(format!("{}.", markdown(paragraph.trim_end().trim_end_matches('.'))));
    }
    paragraphs.join("\n\n")
}

#[test]
fn the_manual_has_every_setting_and_variable() {
    let mut page = String::new();
    for Row { name, kind, default, help, example } in SETTINGS {
        page += &format!("## {name}\n\n{}", sentences(help));
        if !default.is_empty() {
            page += &format!(" Default: `{}`.", default.replace(',', "`, `"));
        }
        let (flag, variable) = (name.replace('_', "-"), name.to_uppercase());
        page += &format!("\n\nFlag `--{flag}`, variable `LATCHKEY_{variable}`.\n\n");
        let value = match kind {
            Kind::Text(_) => format!("\"{example}\""),
            Kind::List(_) => format!("[\"{example}\"]"),
            Kind::Boolean | Kind::Seconds | Kind::Days | Kind::Count => (*example).to_owned(),
        };
        if !example.is_empty() {
            page += &format!("```toml\n{name} = {value}\n```\n\n");
        }
    }
    assert_generated("settings.md", "SETTINGS", &page);

    let mut rows = Vec::new();
    for (name, meaning) in OTHER_VARIABLES {
        rows.push(format!("| `LATCHKEY_{name}` | {meaning} |\n"));
    }
    let table = format!("| variable | meaning |\n|---|---|\n{}", rows.concat());
    assert_generated("settings.md", "OTHER_VARIABLES", &table);
}
