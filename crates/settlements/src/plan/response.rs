//! Builds the response that retries get once a provider's export shows their key as paid, from the
//! operator's template.
//!
//! In a template such as `{"id": "{Charge}"}`, each column in braces is a *slot*, which gets the
//! cell of the paid line.

use std::collections::HashMap;

use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::SuppliedResponse;
use serde::{Deserialize, Serialize};

use crate::error::FileError;
use crate::file::template::Template;
use crate::file::{Line, Table, number};

/// The server's check of a status and a response that an operator supplies. Its error says what to
/// correct.
pub type ResponseCheck = fn(u16, Option<SuppliedResponse>) -> Result<(), String>;

/// What is recorded for a paid key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paid {
    /// The HTTP status.
    pub status: u16,
    /// What retries get. Without it, they get only the status, in an error.
    pub response: Option<SuppliedResponse>,
}

pub(crate) struct ResponseTemplate {
    status: u16,
    headers: Vec<(String, Template)>,
    body: Option<Template>,
    /// One for each slot of the body.
    escapes: Vec<Escape>,
    check: ResponseCheck,
}

/// How a cell gets into the body.
#[derive(Clone, Copy)]
enum Escape {
    JsonText,
    /// Outside of quotes. It has the decimal mark of its column, if the cells show one.
    JsonNumber(Option<char>),
    Xml,
    Form,
    None,
}

impl ResponseTemplate {
    /// Checks the operator's response, and finds how each slot must be escaped for its content
    /// type.
    pub(crate) fn parse(
        status: u16,
        response: Option<&SuppliedResponse>,
        table: &Table,
        check: ResponseCheck,
    ) -> Result<Self, FileError> {
        let lines = response.map_or(&[][..], |response| &response.headers);
        let mut headers = Vec::with_capacity(lines.len());
        for line in lines {
            headers.push((line.name.clone(), Template::parse(&line.value, table)?));
        }
        let body = response.map(|response| Template::parse(&response.body, table)).transpose()?;

        let content_type = lines.iter().find(|line| line.name == "content-type");
        let content_type = content_type.map(|line| line.value.to_lowercase()).unwrap_or_default();
        let is_json = content_type.contains("json");
        let escapes = match &body {
            Some(body) if is_json => json_escapes(body, table),
            Some(body) => vec![Escape::outside_json(&content_type); body.slots.len()],
            None => Vec::new(),
        };

        // Check the template before any line is read. `1` is valid within quotes and outside of
        // them, so it stands for each cell.
        let sample = body.as_ref().map(|body| {
            let texts = body.slots.iter().map(|(before, _)| before.as_str());
            let body = texts.chain([body.end.as_str()]).collect::<Vec<_>>().join("1");
            SuppliedResponse { headers: lines.to_vec(), body }
        });
        check(status, sample).map_err(FileError::Invalid)?;

        Ok(Self { status, headers, body, escapes, check })
    }

    /// The response for `line`. Fails if its cells make the response invalid.
    pub(crate) fn fill(&self, line: &Line) -> Result<Paid, String> {
        let Some(body) = &self.body else {
            return Ok(Paid { status: self.status, response: None });
        };
        let body = body.fill_with(line, |index, cell| self.escapes[index].write(cell))?;

        let mut headers = Vec::with_capacity(self.headers.len());
        for (name, value) in &self.headers {
            headers.push(HeaderLine { name: name.clone(), value: value.fill(line)? });
        }
        let response = Some(SuppliedResponse { headers, body });
        (self.check)(self.status, response.clone())?;
        Ok(Paid { status: self.status, response })
    }
}

/// The escape for each slot of a JSON `body`: a text within quotes, and a number outside of them.
fn json_escapes(body: &Template, table: &Table) -> Vec<Escape> {
    let mut escapes = Vec::new();
    let mut is_quoted = false;
    let mut follows_backslash = false;
    // Finding a column's decimal mark takes a pass over all lines, so do that only once.
    let mut mark_by_column = HashMap::new();

    for (before, slot) in &body.slots {
        for character in before.chars() {
            if character == '"' && !follows_backslash {
                is_quoted = !is_quoted;
            }
            follows_backslash = character == '\\' && !follows_backslash;
        }

        if is_quoted {
            escapes.push(Escape::JsonText);
        } else {
            let mark = mark_by_column.entry(slot.column).or_insert_with(|| {
                number::decimal_mark(table.lines.iter().map(|line| line.cell(slot.column)))
            });
            escapes.push(Escape::JsonNumber(*mark));
        }
    }
    escapes
}

impl Escape {
    fn outside_json(content_type: &str) -> Self {
        if content_type.contains("xml") || content_type.contains("html") {
            Self::Xml
        } else if content_type.contains("urlencoded") {
            Self::Form
        } else {
            Self::None
        }
    }

    fn write(self, cell: &str) -> Result<String, String> {
        Ok(match self {
            Self::JsonText => {
                let quoted = serde_json::Value::from(cell).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            }
            Self::JsonNumber(mark) => number::json(cell, mark)?,
            Self::Xml => quick_xml::escape::escape(cell).into_owned(),
            Self::Form => form_urlencoded::byte_serialize(cell.as_bytes()).collect(),
            Self::None => cell.to_owned(),
        })
    }
}

impl Paid {
    /// The response as a retry would get it, for the preview.
    pub(crate) fn text(&self) -> String {
        let Some(SuppliedResponse { headers, body }) = &self.response else {
            return format!(
                "Status {} without a response. Retries do not run: they get 409, with that status.",
                self.status
            );
        };
        let headers: Vec<_> =
            headers.iter().map(|line| format!("{}: {}\n", line.name, line.value)).collect();
        format!("{}\n{}\n{body}", self.status, headers.concat())
    }
}
