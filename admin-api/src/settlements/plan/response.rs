//! Builds the response that retries get once a provider's export shows their key as paid, from the
//! operator's template.
//!
//! In a template such as `{"id": "{Charge}"}`, each column in braces is a *slot*, which gets the
//! cell of the paid line.

use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::SuppliedResponse;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::keys::operations::supplied;
use crate::settlements::file::template::Template;
use crate::settlements::file::{Line, Table, number};

/// What is recorded for a paid key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Paid {
    pub(crate) status: u16,
    pub(crate) response: Option<SuppliedResponse>,
}

pub(crate) struct ResponseTemplate {
    status: u16,
    headers: Vec<(String, Template)>,
    body: Option<Template>,
    /// One for each slot of the body.
    escapes: Vec<Escape>,
    is_json: bool,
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
    ) -> Result<Self, String> {
        // Only a check, as for a response that an operator enters for one key.
        supplied::outcome(status, response.cloned()).map_err(|error| error.detail)?;

        let lines = response.map_or(&[][..], |response| &response.headers);
        let mut headers = Vec::with_capacity(lines.len());
        for line in lines {
            headers.push((line.name.clone(), Template::parse(&line.value, table)?));
        }
        let body = response.map(|response| Template::parse(&response.body, table)).transpose()?;

        let kind = lines.iter().find(|line| line.name == "content-type");
        let kind = kind.map(|line| line.value.to_lowercase()).unwrap_or_default();
        let is_json = kind.contains("json");

        let mut escapes = Vec::new();
        let mut is_quoted = false;
        let mut is_escaped = false;
        // The decimal mark of each column, once it has been looked up. That takes a pass over all
        // lines.
        let mut marks = vec![None; table.columns.len()];
        for (before, slot) in body.iter().flat_map(|body| &body.slots) {
            // Follow the quotes of the template, to know whether this slot is within a JSON string.
            for character in before.chars() {
                is_quoted ^= character == '"' && !is_escaped;
                is_escaped = character == '\\' && !is_escaped;
            }
            let mark =
                || number::decimal_mark(table.lines.iter().map(|line| line.cell(slot.column)));
            escapes.push(match is_json {
                true if is_quoted => Escape::JsonText,
                true => Escape::JsonNumber(*marks[slot.column].get_or_insert_with(mark)),
                false if kind.contains("xml") || kind.contains("html") => Escape::Xml,
                false if kind.contains("urlencoded") => Escape::Form,
                false => Escape::None,
            });
        }

        // Check the template before any line is read. `1` is valid within quotes and outside of
        // them, so it stands for each cell.
        if is_json && let Some(body) = &body {
            let texts = body.slots.iter().map(|(before, _)| before.as_str());
            check_json(&texts.chain([body.end.as_str()]).collect::<Vec<_>>().join("1"))?;
        }
        Ok(Self { status, headers, body, escapes, is_json })
    }

    /// The response for `line`. Fails if its cells make the response invalid.
    pub(crate) fn fill(&self, line: &Line) -> Result<Paid, String> {
        let Some(body) = &self.body else {
            return Ok(Paid { status: self.status, response: None });
        };
        let body = body.fill_with(line, |index, cell| self.escapes[index].write(cell))?;
        if self.is_json {
            check_json(&body)?;
        }

        let header = |(name, value): &(String, Template)| {
            Ok(HeaderLine { name: name.clone(), value: value.fill(line)? })
        };
        let headers = self.headers.iter().map(header).collect::<Result<_, String>>()?;
        let response = Some(SuppliedResponse { headers, body });
        supplied::outcome(self.status, response.clone()).map_err(|error| error.detail)?;
        Ok(Paid { status: self.status, response })
    }
}

fn check_json(body: &str) -> Result<(), String> {
    serde_json::from_str::<IgnoredAny>(body).map(drop).map_err(|why| {
        format!("The response is invalid JSON: {why}. Write it like {{\"id\": \"{{column}}\"}}.")
    })
}

impl Escape {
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
