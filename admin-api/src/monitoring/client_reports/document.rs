//! A text that is written as Markdown and as HTML at once.

use latchkey_api::text::shown;
use quick_xml::escape::escape;

/// Both forms.
#[derive(Default)]
pub(super) struct Document {
    pub(super) markdown: String,
    pub(super) html: String,
}

impl Document {
    /// A heading of level 2 or 3. Its text may come from a client.
    pub(super) fn heading(&mut self, level: usize, text: &str) {
        let text = &visible(text);
        self.markdown += &format!("{} {}\n\n", "#".repeat(level), plain(text));
        self.html += &format!("<h{level}>{}</h{level}>", escape(text));
    }

    /// A paragraph that no client wrote, with code between backticks.
    pub(super) fn paragraph(&mut self, text: &str) {
        self.markdown += &format!("{text}\n\n");
        // After a split at the backticks, every second part is code.
        let part = |(index, part): (usize, &str)| match index % 2 {
            0 => escape(part).into_owned(),
            _ => format!("<code>{}</code>", escape(part)),
        };
        self.html +=
            &format!("<p>{}</p>", text.split('`').enumerate().map(part).collect::<String>());
    }

    /// A table. Its cells may come from a client.
    pub(super) fn table(&mut self, name: &str, heads: &[&str], rows: &[Vec<String>]) {
        self.markdown += &format!("| {} |\n|{}\n", heads.join(" | "), "---|".repeat(heads.len()));
        self.html += &format!(
            r#"<div class="table-scroll" role="region" tabindex="0" aria-label="{}"><table><thead><tr>"#,
            escape(name)
        );
        heads.iter().for_each(|head| self.html += &format!(r#"<th scope="col">{head}</th>"#));
        self.html += "</tr></thead><tbody>";

        for row in rows {
            let row: Vec<_> = row.iter().map(|cell| visible(cell)).collect();
            let cells: Vec<_> = row.iter().map(|cell| plain(cell)).collect();
            self.markdown += &format!("| {} |\n", cells.join(" | "));
            self.html += "<tr>";
            for (head, cell) in heads.iter().zip(&row) {
                self.html += &format!(r#"<td data-label="{head}">{}</td>"#, escape(cell));
            }
            self.html += "</tr>";
        }

        self.markdown += "\n";
        self.html += "</tbody></table></div>";
    }

    /// A program that no client wrote.
    pub(super) fn code(&mut self, language: &str, code: &str) {
        self.markdown += &format!("```{language}\n{code}```\n");
        self.html += &format!(
            r#"<details><summary>Show the code</summary><pre role="region" tabindex="0" aria-label="Example"><code>{}</code></pre></details>"#,
            escape(code)
        );
    }
}

/// `text` on one line, and without characters that hide or reorder its neighbours.
fn visible(text: &str) -> String {
    shown(&text.replace(char::is_control, " "))
}

/// `text` without a meaning in Markdown (`CommonMark` 0.31, "Backslash escapes").
fn plain(text: &str) -> String {
    let mut plain = String::new();
    for letter in text.chars() {
        plain.extend("\\`*_[]<>|&~!@".contains(letter).then_some('\\'));
        plain.push(letter);
    }
    plain
}
