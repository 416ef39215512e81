//! Whether an expression is valid `PromQL`, and uses only metrics and labels that exist.

use std::collections::BTreeMap;

use promql_parser::parser::{self, Expr, VectorSelector};
use promql_parser::util::{ExprVisitor, walk_expr};

use crate::PAGE;

/// Prometheus adds these to all metrics, and `namespace` and `region` if its targets have them.
const LABELS: [&str; 4] = ["job", "instance", "namespace", "region"];

pub(crate) struct Metric {
    pub(crate) kind: &'static str,
    pub(crate) labels: Vec<&'static str>,
}

pub(crate) type Metrics = BTreeMap<String, Metric>;

/// Says what is wrong with `expr`.
pub(crate) fn check(expr: &str, metrics: &Metrics) -> Result<(), String> {
    // Grafana replaces its variables before Prometheus gets the expression.
    let expr = expr.replace("$__rate_interval", "1m").replace("$__range", "1h");
    let expr = parser::parse(&expr)?;
    walk_expr(&mut Check { metrics, grouping: Vec::new() }, &expr).map(drop)
}

struct Check<'m> {
    metrics: &'m Metrics,
    /// The labels by which the expressions around this one group or match.
    grouping: Vec<String>,
}

impl ExprVisitor for Check<'_> {
    type Error = String;

    fn pre_visit(&mut self, expr: &Expr) -> Result<bool, String> {
        self.grouping.extend_from_slice(grouping(expr));
        if let Expr::VectorSelector(selector) = expr {
            self.metric(selector)?;
        } else if let Expr::MatrixSelector(range) = expr {
            self.metric(&range.vs)?;
        } else if let Expr::Call(call) = expr
            && ["rate", "increase"].contains(&call.func.name)
            && let Some(Expr::MatrixSelector(range)) = call.args.first().as_deref()
            && self.metric(&range.vs)?.kind != "counter"
        {
            return Err(format!("{} is not a counter", range.vs));
        }
        Ok(true)
    }

    fn post_visit(&mut self, expr: &Expr) -> Result<bool, String> {
        self.grouping.truncate(self.grouping.len() - grouping(expr).len());
        Ok(true)
    }
}

impl Check<'_> {
    fn metric(&self, selector: &VectorSelector) -> Result<&Metric, String> {
        let name = selector.name.as_deref().unwrap_or_default();
        let metric = self.metrics.get(name).ok_or_else(|| format!("no metric {name}"))?;
        let matchers = &selector.matchers.matchers;
        for label in matchers.iter().map(|it| &it.name).chain(&self.grouping) {
            if !metric.labels.contains(&label.as_str()) && !LABELS.contains(&label.as_str()) {
                return Err(format!("{name} has no label {label}"));
            }
        }
        let own = matchers.iter().filter(|it| name != "ALERTS" && !it.value.starts_with('$'));
        // The empty value stands for a missing label, and every label can be missing.
        for value in own.flat_map(|it| it.value.split('|')).filter(|value| !value.is_empty()) {
            if !PAGE.contains(&format!("`{value}`")) {
                return Err(format!("{name} has no {value}"));
            }
        }
        Ok(metric)
    }
}

fn grouping(expr: &Expr) -> &[String] {
    let modifier = if let Expr::Aggregate(aggregate) = expr {
        aggregate.modifier.as_ref()
    } else if let Expr::Binary(binary) = expr {
        binary.modifier.as_ref().and_then(|it| it.matching.as_ref())
    } else {
        None
    };
    modifier.map_or(&[], |it| &it.labels().labels)
}
