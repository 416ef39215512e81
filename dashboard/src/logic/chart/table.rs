//! Charts as tables: the same numbers, for people who can't see the drawing.

use std::fmt::Write as _;

use super::{Chart, ToLocal};

/// The chart's non-empty points as table rows, the latest first.
#[must_use]
pub fn table(chart: &Chart, to_local: ToLocal) -> String {
    let mut table = format!(r#"<thead><tr><th scope="col">From ({})</th>"#, chart.zone(to_local));
    for layer in &chart.layers {
        // Writing to a string does not fail.
        let _ = write!(table, r#"<th scope="col" class="number">{}</th>"#, layer.name);
    }
    table.push_str("</tr></thead><tbody>");

    for index in (0..chart.point_count()).rev() {
        let values: Vec<_> =
            chart.layers.iter().map(|layer| layer.values.get(index).copied().flatten()).collect();
        if values.iter().all(|value| value.is_none_or(|value| value == 0)) {
            continue;
        }

        let clock = chart.clock(index as u64, to_local);
        let _ = write!(table, r#"<tr><th scope="row">{clock}</th>"#);
        for value in values {
            let text = value.map_or_else(|| "\u{2013}".to_owned(), |value| chart.unit.text(value));
            let _ = write!(table, r#"<td class="number">{text}</td>"#);
        }
        table.push_str("</tr>");
    }

    table + "</tbody>"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::chart::errors;
    use crate::logic::chart::tests::points;

    #[test]
    fn only_points_with_requests_have_rows() {
        let table = table(&errors(&points()), |at_s| at_s);
        assert_eq!(table.matches("<tr><th scope=\"row\">").count(), 1, "{table}");
        assert!(table.contains(
            "<tr><th scope=\"row\">08:00:00</th><td class=\"number\">1</td><td class=\"number\">0</td>"
        ), "{table}");
    }
}
