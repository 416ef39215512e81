//! Decides what each line of a file does to which key. In doubt, it does nothing.

use std::collections::HashMap;

use latchkey_api::keys::KeyState;
use latchkey_api::settle::{ALL_LINES, SettleChoices};

use super::file::{Line, Table, plain};
use super::guess;
use super::keys::OpenKey;
use super::response::{Paid, ResponseTemplate};
use super::template::Template;
use super::verdict::{Tally, Verdict};

/// All responses of a file together, in bytes.
const RESPONSES_BYTES_MAX: usize = 32 << 20;

/// How lines with sums begin.
const TOTALS: [&str; 7] = ["total", "totals", "subtotal", "grand", "sum", "summe", "gesamt"];

pub(super) struct Plan {
    pub(super) table: Table,
    pub(super) keys: Vec<OpenKey>,
    /// With the guesses.
    pub(super) choices: SettleChoices,
    /// The column with the result.
    pub(super) column: Option<usize>,
    /// One for each line. Empty if no column names the keys.
    pub(super) rulings: Vec<Ruling>,
}

/// What one line does.
pub(super) struct Ruling {
    pub(super) verdict: Verdict,
    pub(super) detail: String,
    /// The place of the key that it names. Of several keys, the first.
    pub(super) key: Option<usize>,
    pub(super) paid: Option<Paid>,
}

/// What is the same for all lines.
struct Judge<'a> {
    plan: &'a Plan,
    name: Template,
    client: Template,
    response: ResponseTemplate,
    paid: Vec<String>,
    unpaid: Vec<String>,
    /// The keys by name and, if a client is chosen, by client.
    by_name: HashMap<(&'a str, &'a str), Vec<usize>>,
    /// The names of stuck keys by what a spreadsheet leaves of them.
    by_outline: HashMap<(String, &'a str), &'a str>,
}

impl Plan {
    pub(super) fn new(
        table: Table,
        keys: Vec<OpenKey>,
        mut choices: SettleChoices,
    ) -> Result<Self, String> {
        if choices.template.is_empty()
            && let Some(guess) = guess::template(&table, &keys)
        {
            (choices.by, choices.template) = guess;
        }
        let name = choices.column.take().or_else(|| guess::column(&table, &choices));
        let column = name.filter(|it| !it.is_empty()).map(|it| table.column(&it)).transpose()?;
        choices.column = Some(column.map(|it| table.columns[it].clone()).unwrap_or_default());
        let mut plan = Self { table, keys, choices, column, rulings: Vec::new() };
        if !plan.choices.template.is_empty() {
            plan.rulings = Judge::new(&plan)?.rule_all()?;
            plan.compare_lines();
        }
        Ok(plan)
    }

    /// What the provider says in `line`.
    pub(super) fn value<'a>(&self, line: &'a Line) -> &'a str {
        self.column.map_or(ALL_LINES, |column| line.cell(column))
    }

    pub(super) fn tally(&self) -> Tally {
        Tally::of(self.rulings.iter().map(|it| it.verdict))
    }

    /// Lines about the same key count once if they agree, and not at all otherwise.
    fn compare_lines(&mut self) {
        let mut by_key = HashMap::<usize, Vec<usize>>::new();
        for (at, ruling) in self.rulings.iter().enumerate() {
            if let Some(key) = ruling.key.filter(|key| self.keys[*key].is_stuck()) {
                by_key.entry(key).or_default().push(at);
            }
        }
        for lines in by_key.into_values() {
            let says = |at: usize| (self.rulings[at].verdict, &self.rulings[at].paid);
            let first = lines[0];
            let other = lines.iter().copied().find(|at| says(*at) != says(first));
            let number = |at: usize| self.table.lines[at].number;
            let (verdict, detail, kept) = match other {
                Some(other) => {
                    let both = format!("Lines {} and {}", number(first), number(other));
                    (Verdict::Conflict, format!("{both} differ about the same key. Remove one."), 0)
                }
                None => (Verdict::Duplicate, format!("The same as line {}.", number(first)), 1),
            };
            for at in &lines[kept..] {
                let ruling = &mut self.rulings[*at];
                if ruling.is_change() || ruling.verdict == Verdict::Undecided && other.is_some() {
                    *ruling = Ruling::new(verdict, detail.clone(), ruling.key);
                }
            }
        }
    }
}

impl Ruling {
    pub(super) fn new(verdict: Verdict, detail: impl Into<String>, key: Option<usize>) -> Self {
        Self { verdict, detail: detail.into(), key, paid: None }
    }

    pub(super) const fn is_change(&self) -> bool {
        matches!(self.verdict, Verdict::ToResolve | Verdict::ToRelease)
    }
}

impl<'a> Judge<'a> {
    fn new(plan: &'a Plan) -> Result<Self, String> {
        let Plan { table, keys, choices, .. } = plan;
        let name = Template::parse(&choices.template, table)?;
        if name.slots.is_empty() {
            let example = table.columns.first().map_or("", String::as_str);
            return Err(format!("The template names no column. Put one in braces: {{{example}}}."));
        }
        let [paid, unpaid] = [&choices.paid, &choices.unpaid]
            .map(|values| values.iter().map(|it| plain(it)).collect::<Vec<_>>());
        if let Some(both) = paid.iter().find(|it| unpaid.contains(it)) {
            return Err(format!("{both:?} cannot mean both paid and not paid. Choose one."));
        }
        let status = choices.status.unwrap_or(201);
        let response = ResponseTemplate::parse(status, choices.response.as_ref(), table)?;
        let (mut by_name, mut by_outline) = (HashMap::<_, Vec<_>>::new(), HashMap::new());
        for (at, key) in keys.iter().enumerate() {
            let (name, client) =
                (key.name(choices.by), if choices.client.is_empty() { "" } else { &key.client });
            by_name.entry((name, client)).or_default().push(at);
            if key.is_stuck() && !name.is_empty() {
                by_outline.insert((outline(name), client), name);
            }
        }
        let client = Template::parse(&choices.client, table)?;
        Ok(Self { plan, name, client, response, paid, unpaid, by_name, by_outline })
    }

    fn rule_all(&self) -> Result<Vec<Ruling>, String> {
        let mut bytes = 0;
        let rule = |line| {
            let ruling =
                self.rule(line).unwrap_or_else(|why| Ruling::new(Verdict::Invalid, why, None));
            bytes += ruling.paid.as_ref().map_or(0, |it| it.text().len());
            let why =
                "The responses are larger than 32 MiB in all. Shorten them, or split the file.";
            if bytes > RESPONSES_BYTES_MAX { Err(why.to_owned()) } else { Ok(ruling) }
        };
        self.plan.table.lines.iter().map(rule).collect()
    }

    fn rule(&self, line: &Line) -> Result<Ruling, String> {
        if self.name.slots.iter().any(|(_, slot)| line.cell(slot.column).is_empty()) {
            return Ok(Ruling::new(Verdict::Ignored, "The cell with the key is empty.", None));
        }
        let (name, client) = (self.name.fill(line)?, self.client.fill(line)?);
        let found = self.by_name.get(&(name.as_str(), client.as_str()));
        let (at, key) = match found.map_or(&[][..], Vec::as_slice) {
            [] => return self.without_key(line, &name, &client),
            [at] => (*at, &self.plan.keys[*at]),
            several => {
                let why = format!("{} keys match. Choose a client or a rule.", several.len());
                return Ok(Ruling::new(Verdict::SeveralKeys, why, several.first().copied()));
            }
        };
        if !key.is_stuck() {
            if key.state == KeyState::Retryable && self.paid.contains(&plain(self.plan.value(line)))
            {
                let why =
                    "This is paid, but the key's next retry would run. Resolve it in the list.";
                return Ok(Ruling::new(Verdict::Unsafe, why, Some(at)));
            }
            let why = format!("The key's state is: {}.", key.state.label());
            return Ok(Ruling::new(Verdict::NotStuck, why, Some(at)));
        }
        let ruling =
            self.decide(line).unwrap_or_else(|why| Ruling::new(Verdict::Invalid, why, None));
        Ok(match key.doubt.filter(|_| ruling.verdict == Verdict::ToRelease) {
            Some(why) => Ruling::new(Verdict::Unsafe, why, Some(at)),
            None => Ruling { key: Some(at), ..ruling },
        })
    }

    fn decide(&self, line: &Line) -> Result<Ruling, String> {
        let (cells, columns) = (&line.cells, self.plan.table.columns.len());
        let is_cut_off = self.plan.column.is_some_and(|column| column >= cells.len());
        if is_cut_off || cells.iter().skip(columns).any(|it| !it.is_empty()) {
            return Err(format!(
                "The line has {} cells, but the header has {columns}. Complete the line, or put \
                 cells that contain the separator in quotes.",
                cells.len()
            ));
        }
        let value = self.plan.value(line);
        Ok(if self.paid.contains(&plain(value)) {
            Ruling {
                paid: Some(self.response.fill(line)?),
                ..Ruling::new(Verdict::ToResolve, "", None)
            }
        } else if self.unpaid.contains(&plain(value)) {
            Ruling::new(Verdict::ToRelease, "", None)
        } else {
            Ruling::new(Verdict::Undecided, format!("You did not say what {value:?} means."), None)
        })
    }

    fn without_key(&self, line: &Line, name: &str, client: &str) -> Result<Ruling, String> {
        if let Some(similar) = self.by_outline.get(&(outline(name), client)) {
            let column =
                self.name.slots.first().map_or("", |(_, it)| &self.plan.table.columns[it.column]);
            return Err(format!(
                "No key matches {name:?}, but one is called {similar:?}. A spreadsheet may have \
                 changed the cell. For a number with 6 digits and leading zeros, write {{{column}:06}}."
            ));
        }
        let first =
            line.cells.iter().find(|it| !it.is_empty()).map(|it| plain(it)).unwrap_or_default();
        Ok(if TOTALS.contains(&first.split([' ', ':']).next().unwrap_or_default()) {
            Ruling::new(Verdict::Ignored, "This line has totals.", None)
        } else {
            let why = "No open key matches. It is completed, has expired, or never existed.";
            Ruling::new(Verdict::NotStuck, why, None)
        })
    }
}

/// `name` without its case, leading zeros, separators of thousands, and decimals that are zero.
fn outline(name: &str) -> String {
    // East Asian keyboards type wide forms of ASCII.
    let narrow = |it| {
        if ('\u{ff01}'..='\u{ff5e}').contains(&it) {
            char::from_u32(it as u32 - 0xfee0)
        } else {
            Some(it)
        }
    };
    let name: &str = &name.chars().filter_map(narrow).collect::<String>();
    let whole = [".0", ".00", ",0", ",00"].iter().find_map(|it| name.strip_suffix(it));
    let name = whole.unwrap_or(name).to_lowercase().replace(['.', ',', ' ', '\u{a0}'], "");
    let (word, number) = name.split_at(name.find(|it: char| it.is_ascii_digit()).unwrap_or(0));
    format!("{word}{}", number.trim_start_matches('0'))
}
