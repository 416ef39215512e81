//! Compares the parts of a page with the lines of text that they must have, in any order.

use std::collections::BTreeMap;

use anyhow::ensure;
use latchkey_tests::wait::until;
use serde_json::json;

use crate::stand::Seat;

/// A part of a page.
pub(super) struct Part {
    selector: String,
    /// The JavaScript that reads its lines.
    script: String,
    lines: Vec<String>,
}

impl Part {
    fn new(selector: &str, script: String, mut lines: Vec<String>) -> Self {
        lines.sort();
        Self { selector: selector.to_owned(), script, lines }
    }

    /// A line for each row of a table, with the cells of these `columns` between bars. Of a cell with
    /// a link, only the link counts.
    pub(super) fn rows(table: &str, columns: &[usize], lines: Vec<String>) -> Self {
        let script = format!(
            "[...document.querySelectorAll('{table} tbody tr')].map(row => {columns:?}
                .map(index => row.cells[index])
                .map(cell => (cell.querySelector('a') ?? cell).textContent.trim())
                .join(' | '))"
        );
        Self::new(table, script, lines)
    }

    /// The sum of each series of a chart. `names` has the series of each request.
    pub(super) fn chart<'a>(chart: &str, names: impl IntoIterator<Item = &'a str>) -> Self {
        let script = format!(
            "(() => {{
                const details = document.querySelector('{chart} details');
                details.open = true;
                const [head, ...rows] = details.querySelector('table').rows;
                const sum = index => rows.reduce((sum, row) => sum + +row.cells[index].textContent, 0);
                return [...head.cells].slice(1).filter(cell => sum(cell.cellIndex) > 0)
                    .map(cell => cell.textContent + ' | ' + sum(cell.cellIndex));
            }})()"
        );
        Self::new(chart, script, counted(names.into_iter().map(str::to_owned)))
    }

    /// Whether a chart has any value.
    pub(super) fn has_points(chart: &str, wanted: bool) -> Self {
        let script = format!(
            "(() => {{
                const details = document.querySelector('{chart} details');
                details.open = true;
                return [String(details.querySelector('table').rows.length > 1)];
            }})()"
        );
        Self::new(chart, script, vec![wanted.to_string()])
    }

    /// The address of each link that `selector` matches.
    pub(super) fn links(selector: &str, lines: Vec<String>) -> Self {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        Self::new(selector, format!("{all}.map(it => it.getAttribute('href'))"), lines)
    }

    /// The text of each match of `selector`.
    pub(super) fn texts(selector: &str, lines: Vec<String>) -> Self {
        let script = format!(
            "[...document.querySelectorAll({})].map(it => it.textContent)",
            json!(selector)
        );
        Self::new(selector, script, lines)
    }
}

/// Each of `names` once, with how often it occurs.
pub(super) fn counted(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut counts = BTreeMap::<String, usize>::new();
    for name in names {
        *counts.entry(name).or_default() += 1;
    }
    counts.into_iter().map(|(name, count)| format!("{name} | {count}")).collect()
}

/// Goes to `address` as a link does, and waits until the page has loaded and has these `parts`.
pub(super) async fn check(seat: &Seat, address: &str, parts: &[Part]) -> anyhow::Result<()> {
    let go = "dispatchEvent(new PopStateEvent('popstate'))";
    seat.evaluate(&format!("history.pushState(null, '', '{address}'); {go}")).await?;

    until(&format!("{address} agrees with the ledger"), async || {
        let unsettled = "main :is(.waiting, [aria-busy=true], [role=alert])";
        ensure!(seat.count(unsettled).await? == 0, "{}", seat.text("main").await?);
        for Part { selector, script, lines } in parts {
            let mut shown: Vec<String> = serde_json::from_value(seat.evaluate(script).await?)?;
            shown.sort();
            ensure!(shown == *lines, "{selector} shows {shown:#?}, and the ledger has {lines:#?}");
        }
        Ok(Some(()))
    })
    .await
}
