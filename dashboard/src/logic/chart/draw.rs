//! Draws the dashboard's charts as SVG.
//!
//! A chart has layers (its series), each with a value for each point (a stretch of time). A layer's
//! `number` selects its colour through the CSS class `s1` to `s7`.

use std::fmt::Write as _;

use super::axes::{BOTTOM, HEIGHT, Plot, TOP};
use super::{Chart, Layer, Shape, ToLocal};

/// The SVG dash pattern of each series, by its number from 1. So lines differ in more than colour.
const DASHES: [&str; 7] = ["", "6 3", "7 4", "", "2 3", "1 4", ""];

/// The chart as markup: a legend and a drawing of this width in CSS pixels, whose parts are named
/// after `id`.
#[must_use]
pub fn drawing(chart: &Chart, to_local: ToLocal, id: &str, title: &str, width: u32) -> String {
    let plot = Plot::new(chart, width);
    let mut markup = legend(chart);
    let svg = &mut markup;

    // Writing to a string does not fail.
    let _ = write!(
        svg,
        r#"<svg viewBox="0 0 {} {HEIGHT}" role="img" aria-labelledby="{id}-name">"#,
        plot.width
    );
    let _ = write!(svg, r#"<title id="{id}-name">{title}. {}</title>"#, summary(chart));

    plot.scale(svg, chart);
    plot.times(svg, chart, to_local);
    match chart.shape {
        Shape::Stacked => bars(svg, chart, plot),
        Shape::Lines => chart.layers.iter().for_each(|layer| line(svg, layer, plot)),
    }
    tooltips(svg, chart, to_local, plot);

    markup + "</svg>"
}

/// The dash pattern of the series with this number.
fn dashes(number: u8) -> &'static str {
    DASHES.get(usize::from(number.saturating_sub(1))).copied().unwrap_or_default()
}

/// The legend. Screen readers use the table.
fn legend(chart: &Chart) -> String {
    if chart.layers.len() < 2 {
        return String::new();
    }

    let mut legend = r#"<ul class="legend" aria-hidden="true">"#.to_owned();
    let has_values = |layer: &&Layer| layer.values.iter().flatten().any(|value| *value > 0);
    for Layer { name, number, .. } in chart.layers.iter().filter(has_values) {
        let sample = match chart.shape {
            Shape::Stacked => {
                format!(
                    r#"<rect width="14" height="14" rx="2" class="s{number}" fill="currentcolor"/>"#
                )
            }
            Shape::Lines => format!(
                r#"<path class="line s{number}" d="M0 7H14" stroke-dasharray="{}"/>"#,
                dashes(*number)
            ),
        };
        let _ = write!(legend, r#"<li><svg viewBox="0 0 14 14">{sample}</svg>{name}</li>"#);
    }
    legend + "</ul>"
}

/// The sum or the highest of each series, in words.
fn summary(chart: &Chart) -> String {
    let describe = |layer: &Layer| {
        let values = layer.values.iter().flatten().copied();
        let (word, value) = match chart.shape {
            Shape::Stacked => ("", values.sum::<u64>()),
            Shape::Lines => ("at most ", values.max().unwrap_or(0)),
        };
        format!("{}: {word}{}", layer.name, chart.unit.text(value))
    };
    chart.layers.iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// An invisible area over each point, whose title has its values.
fn tooltips(svg: &mut String, chart: &Chart, to_local: ToLocal, plot: Plot) {
    let height = BOTTOM - TOP;
    for index in 0..plot.points {
        let Some(text) = chart.point(index, to_local) else { continue };

        let x = plot.x(index);
        let width = plot.x(index + 1) - x;
        let _ = write!(svg, r#"<rect class="point" x="{x}" y="{TOP}" width="{width}" "#);
        let _ = write!(svg, r#"height="{height}"><title>{text}</title></rect>"#);
    }
}

/// Draws a bar for each point, with the layers stacked from the bottom up. In SVG, y grows
/// downwards.
fn bars(svg: &mut String, chart: &Chart, plot: Plot) {
    // The top of each point's stack so far.
    let mut tops = vec![BOTTOM; chart.point_count()];

    for layer in &chart.layers {
        let mut path = String::new();
        for ((index, value), top) in (0..).zip(&layer.values).zip(&mut tops) {
            let Some(value) = value.filter(|value| *value > 0) else { continue };

            // Every value above zero gets at least one pixel.
            let height = (BOTTOM - plot.y(value)).max(1);
            let x = plot.x(index);
            let width = (plot.x(index + 1) - x).saturating_sub(1).max(1);

            let base = *top;
            *top = base.saturating_sub(height);
            let _ = write!(path, "M{x} {base}V{top}h{width}V{base}z");
        }
        let _ = write!(svg, r#"<path d="{path}" class="s{}" fill="currentcolor"/>"#, layer.number);
    }
}

/// A line with gaps for missing values. A single value is a dash as wide as its point.
fn line(svg: &mut String, layer: &Layer, plot: Plot) {
    let mut path = String::new();
    let mut is_drawing = false;
    for (index, value) in (0..).zip(&layer.values) {
        let Some(value) = value else {
            is_drawing = false;
            continue;
        };

        let command = if is_drawing { "L" } else { "M" };
        let _ = write!(path, "{command}{} {}H{}", plot.x(index), plot.y(*value), plot.x(index + 1));
        is_drawing = true;
    }

    let number = layer.number;
    let dashes = dashes(number);
    let _ = write!(svg, r#"<path class="line s{number}" d="{path}" stroke-dasharray="{dashes}"/>"#);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::chart::tests::points;
    use crate::logic::chart::{conflict_rate, outcomes};
    use crate::logic::series::Points;

    fn points_of_nothing() -> Points {
        Points { from_s: 0, step_s: 10, sums: Vec::new() }
    }

    #[test]
    fn every_label_says_where_its_line_is() {
        let svg = drawing(&outcomes(&points()), |at_s| at_s, "out", "Outcomes", 640);
        let labels: Vec<_> = svg.split("class=\"y\"").skip(1).collect();
        let texts: Vec<_> = labels.iter().filter_map(|it| it.split(['>', '<']).nth(1)).collect();
        assert_eq!(texts, ["0", "2", "4", "6", "8", "UTC"]);
    }

    #[test]
    fn bars_are_stacked() {
        let svg = drawing(&outcomes(&points()), |at_s| at_s, "out", "Outcomes", 640);
        // 3 first executions, and a conflict upon them, of at most 8.
        assert!(svg.contains("M56 174V112h"), "{svg}");
        assert!(svg.contains("M56 112V91h"), "{svg}");
        assert!(svg.contains("Succeeded: 11, Duplicates stopped: 1"), "{svg}");
    }

    #[test]
    fn small_values_are_visible_next_to_large_ones() {
        let sums = latchkey_api::statistics::Sums {
            succeeded: 100_000,
            results: [("executed".into(), 100_000), ("replayed".into(), 1)].into(),
            ..Default::default()
        };
        let rare = Points { from_s: 0, step_s: 10, sums: vec![sums] };
        let svg = drawing(&outcomes(&rare), |at_s| at_s, "out", "Outcomes", 640);
        assert!(svg.contains("M56 174V65h") && svg.contains("M56 65V64h"), "{svg}");
    }

    #[test]
    fn a_line_has_gaps_for_missing_values() {
        let svg = drawing(&conflict_rate(&points()), |at_s| at_s, "rate", "Conflict rate", 640);
        let line = svg.split("class=\"line s4\" d=\"").nth(1).unwrap();
        assert_eq!(line.split('"').next().unwrap().matches('M').count(), 2, "{line}");
        assert!(svg.contains("Conflict rate: at most 25 %"), "{svg}");
    }

    #[test]
    fn an_empty_chart_is_a_chart() {
        let svg = drawing(&outcomes(&points_of_nothing()), |at_s| at_s, "out", "Outcomes", 640);
        assert!(svg.contains("Succeeded: 0") && svg.ends_with("</svg>"), "{svg}");
    }
}
