//! The picture: what reached the upstream, second by second, one panel for each case.

use std::fmt::Write as _;

use super::report::Row;
use super::timeline::Second;
use super::{OutagePlan, WINDOW_S};

/// All in px.
const WIDTH: f64 = 960.0;
const PANEL_WIDTH: f64 = 400.0;
const PANEL_HEIGHT: f64 = 170.0;
const LEFT: f64 = 60.0;
const TOP: f64 = 110.0;
const COLUMN: f64 = 470.0;
const LINE: f64 = 250.0;

const FIRSTS: &str = "#123c69";
const AGAIN: &str = "#d9822b";
const SERVED: &str = "#2a8a5f";

/// The position and the scale of a panel.
struct Panel {
    x: f64,
    y: f64,
    seconds: usize,
    most: f64,
}

/// Draws all rows. Rows that differ only in their budget are side by side, on one scale.
pub(super) fn draw(plan: OutagePlan, rows: &[Row]) -> String {
    let height = TOP + LINE * (rows.len().div_ceil(2) as f64) + 10.0;
    let mut svg = head(height);
    for (number, pair) in rows.chunks(2).enumerate() {
        let most = pair.iter().flat_map(|row| &row.seconds).map(Second::executions).max();
        let most = scale(most.unwrap_or_default());
        for (column, row) in pair.iter().enumerate() {
            let x = LEFT + COLUMN * column as f64;
            let y = TOP + LINE * number as f64;
            let panel = Panel { x, y, seconds: row.seconds.len(), most };
            panel.draw(plan, row, &mut svg);
        }
    }
    svg.push_str("</svg>\n");
    svg
}

fn head(height: f64) -> String {
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img" aria-labelledby="t d" font-family="system-ui, sans-serif" font-size="13" fill="#1d2a36">
<title id="t">An outage, without and with a retry budget</title>
<desc id="d">Attempts that reach the upstream in each second, first ones and later attempts, and those that are served. Without a budget, clients that retry at once keep the upstream overloaded after it is back; with a budget, the load stays close to the first attempts, and it recovers. The table next to this picture has the figures.</desc>
<rect width="{WIDTH}" height="{height}" fill="#ffffff"/>
<text x="{LEFT}" y="32" font-size="18" font-weight="600">Attempts that reach the upstream, per second</text>
<g transform="translate({LEFT} 58)"><rect width="14" height="12" y="-10" fill="{FIRSTS}"/><text x="20">first attempts</text><rect x="140" width="14" height="12" y="-10" fill="{AGAIN}"/><text x="160">later attempts</text><path d="M270 -4h24" stroke="{SERVED}" stroke-width="3"/><text x="300">served</text><rect x="370" width="14" height="12" y="-10" fill="#f6dcdc"/><text x="390">the upstream is down</text></g>
"##
    )
}

/// Rounds up to a number that is easy to read.
fn scale(most: u64) -> f64 {
    let steps = (1..).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.saturating_pow(power)));
    steps.into_iter().find(|step| *step >= most).unwrap_or(most).max(10) as f64
}

// === impl Panel ===

impl Panel {
    fn draw(&self, plan: OutagePlan, row: &Row, svg: &mut String) {
        let title = format!("clients retry {}, budget {}", row.case.clients(), row.case.budget());
        let (left, top) = (self.x, self.y);
        let (from, to) = (self.at_x(plan.before_s as usize), self.at_x(plan.up_s() as usize));
        let bottom = top + PANEL_HEIGHT;
        let mut draw = |piece: String| {
            svg.push_str(&piece);
            svg.push('\n');
        };
        draw(format!(r#"<text x="{left}" y="{}" font-weight="600">{title}</text>"#, top - 12.0));
        draw(format!(
            r##"<rect x="{from:.1}" y="{top}" width="{:.1}" height="{PANEL_HEIGHT}" fill="#f6dcdc"/>"##,
            to - from
        ));
        draw(self.area(&row.seconds, Second::executions, AGAIN));
        draw(self.area(&row.seconds, |it| it.firsts, FIRSTS));
        draw(self.line(&row.seconds, |it| it.served, SERVED));
        draw(format!(
            r##"<path d="M{left} {top}V{bottom}H{:.1}" fill="none" stroke="#9aa9b8"/>"##,
            left + PANEL_WIDTH
        ));
        for share in [0.0, 0.5, 1.0] {
            let (y, value) = (bottom - PANEL_HEIGHT * share + 4.0, self.most * share);
            draw(format!(r#"<text x="{}" y="{y}" text-anchor="end">{value}</text>"#, left - 8.0));
        }
        for second in (0..=self.seconds).step_by(WINDOW_S as usize) {
            let (x, y) = (self.at_x(second), bottom + 18.0);
            draw(format!(r#"<text x="{x:.1}" y="{y}" text-anchor="middle">{second} s</text>"#));
        }
    }

    fn at_x(&self, second: usize) -> f64 {
        self.x + PANEL_WIDTH * second as f64 / self.seconds.max(1) as f64
    }

    fn at_y(&self, value: u64) -> f64 {
        self.y + PANEL_HEIGHT * (1.0 - value as f64 / self.most)
    }

    /// Steps, one for each second.
    fn steps(&self, seconds: &[Second], value: impl Fn(&Second) -> u64) -> String {
        let mut points = String::new();
        for (at, second) in seconds.iter().enumerate() {
            let (from, to, y) = (self.at_x(at), self.at_x(at + 1), self.at_y(value(second)));
            // Writing to a String cannot fail.
            let _ = write!(points, "{from:.1},{y:.1} {to:.1},{y:.1} ");
        }
        points
    }

    fn area(&self, seconds: &[Second], value: impl Fn(&Second) -> u64, fill: &str) -> String {
        let bottom = self.at_y(0);
        let (from, to) = (self.at_x(0), self.at_x(seconds.len()));
        let points = self.steps(seconds, value);
        format!(r#"<polygon points="{from:.1},{bottom} {points}{to:.1},{bottom}" fill="{fill}"/>"#)
    }

    fn line(&self, seconds: &[Second], value: impl Fn(&Second) -> u64, stroke: &str) -> String {
        let points = self.steps(seconds, value);
        format!(
            r#"<polyline points="{}" fill="none" stroke="{stroke}" stroke-width="2.5"/>"#,
            points.trim_end()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::scale;

    #[test]
    fn a_scale_ends_at_the_next_round_number() {
        let scales = [0, 7, 11, 20, 130, 999, 1001].map(scale);
        assert_eq!(scales, [10.0, 10.0, 20.0, 20.0, 200.0, 1000.0, 2000.0]);
    }
}
