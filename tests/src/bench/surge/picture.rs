//! The picture: operations that begin, succeed and fail in each second, one panel for each run.

use super::Run;
use super::clients::Operation;

/// All in px.
const LEFT: f64 = 70.0;
const TOP: f64 = 105.0;
const PANEL_WIDTH: f64 = 240.0;
const PANEL_HEIGHT: f64 = 180.0;
const COLUMN: f64 = 305.0;

/// The height of a panel, in capacities.
const SCALE: f64 = 2.0;

/// The second in which a line counts an operation, if it does.
type SecondOf = fn(&Operation) -> Option<u64>;

/// Each line's legend and colour.
const LINES: [(&str, &str, SecondOf); 3] = [
    ("begun", "#123c69", |operation| Some(operation.due.as_secs())),
    ("succeeded", "#2a8a5f", |operation| {
        operation.has_succeeded.then_some(operation.ended.as_secs())
    }),
    ("first try failed", "#d9822b", |operation| {
        (operation.failed_tries > 0).then_some(operation.due.as_secs())
    }),
];

pub(super) fn draw(runs: &[Run], seconds: u32) -> String {
    let width = LEFT + COLUMN * runs.len() as f64;
    let height = TOP + PANEL_HEIGHT + 40.0;
    let mut pieces = vec![format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" role="img" aria-labelledby="t" font-family="system-ui, sans-serif" font-size="13" fill="#1d2a36">
<title id="t">Operations per second in a surge, through Envoy alone and through Latchkey</title>
<rect width="{width}" height="{height}" fill="#ffffff"/>
<text x="{LEFT}" y="32" font-size="18" font-weight="600">Operations per second</text>"##
    )];

    for (index, (legend, colour, _)) in LINES.into_iter().enumerate() {
        let x = LEFT + 130.0 * index as f64;
        pieces.push(format!(
            r#"<path d="M{x} 54h24" stroke="{colour}" stroke-width="3"/><text x="{}" y="58">{legend}</text>"#,
            x + 30.0
        ));
    }
    for (index, run) in runs.iter().enumerate() {
        let left = LEFT + COLUMN * index as f64;
        let panel = panel(run, seconds).join("\n");
        pieces.push(format!("<g transform=\"translate({left} {TOP})\">\n{panel}\n</g>"));
    }
    pieces.join("\n") + "\n</svg>\n"
}

fn panel(run: &Run, seconds: u32) -> Vec<String> {
    let x_of = |second: f64| PANEL_WIDTH * second / f64::from(seconds);
    let y_of = |per_s: u32| {
        PANEL_HEIGHT * (1.0 - f64::from(per_s) / f64::from(run.capacity) / SCALE).max(0.0)
    };

    let capacity_y = y_of(run.capacity);
    let mut pieces = vec![format!(
        r##"<text y="-12" font-weight="600">{}</text>
<path d="M0 0V{PANEL_HEIGHT}H{PANEL_WIDTH}" fill="none" stroke="#9aa9b8"/>
<path d="M0 {capacity_y}H{PANEL_WIDTH}" stroke="#9aa9b8" stroke-dasharray="4"/>
<text x="-8" y="{capacity_y}" text-anchor="end">capacity</text>
<text x="-8" y="{PANEL_HEIGHT}" text-anchor="end">0</text>"##,
        run.name
    )];

    for second in (0..=seconds).step_by(seconds.div_ceil(3) as usize) {
        let (x, y) = (x_of(second.into()), PANEL_HEIGHT + 18.0);
        pieces.push(format!(r#"<text x="{x:.1}" y="{y}" text-anchor="middle">{second} s</text>"#));
    }

    for (_, colour, second_of) in LINES {
        let mut counts = vec![0; seconds as usize];
        for second in run.operations.iter().filter_map(second_of) {
            if let Some(count) = counts.get_mut(second as usize) {
                *count += 1;
            }
        }

        let points: Vec<_> = (0..seconds)
            .zip(counts)
            .map(|(second, count)| {
                format!("{:.1},{:.1}", x_of(f64::from(second) + 0.5), y_of(count))
            })
            .collect();
        pieces.push(format!(
            r#"<polyline points="{}" fill="none" stroke="{colour}" stroke-width="2"/>"#,
            points.join(" ")
        ));
    }
    pieces
}
