//! The status' note for requests that had a key, but passed unguarded: their rule has other
//! methods, or reads other headers. Their clients expect protection, and get none.

use std::collections::BTreeMap;

use latchkey_api::overview::status::{Finding, FindingKind, clock};
use latchkey_api::text::many;
use latchkey_state::statistics::MissKind;

use super::Facts;
use super::findings::{line, of_rule};
use super::rules::{MISSES, of_request};
use crate::monitoring::evidence::{Level, Series};

/// The requests whose key one rule has ignored, and what the rule needs to guard all of them.
#[derive(Default)]
struct IgnoredKeys<'a> {
    requests: u64,
    last_s: u64,
    /// The method and path of the last of them.
    example: &'a str,
    methods: Vec<&'a str>,
    key_headers: Vec<&'a str>,
}

impl Facts {
    /// A note for each rule that has ignored a key. It stays for a day, so that a nightly job is
    /// seen too, or until all gateways have restarted, because they may then have a mended rule.
    pub(super) fn ignored_keys(&self) -> Vec<Finding> {
        let mut by_rule = BTreeMap::<&str, IgnoredKeys<'_>>::new();
        for traffic in self.evidence.namespaces.values() {
            let from_s = traffic.oldest_live_worker_s();
            for ((kind, request), series) in &traffic.misses {
                let had_key =
                    !kind.needed_methods.is_empty() || !kind.needed_key_headers.is_empty();
                if had_key && kind.may_pay && series.since(from_s) > 0 {
                    by_rule.entry(&kind.rule).or_default().add(kind, request, series, from_s);
                }
            }
        }

        by_rule.into_iter().map(|(rule, ignored)| ignored.note(rule)).collect()
    }
}

impl<'a> IgnoredKeys<'a> {
    fn add(&mut self, kind: &'a MissKind, request: &'a str, series: &Series, from_s: u64) {
        self.requests += series.since(from_s);
        if let Some(last_s) = series.last()
            && last_s >= self.last_s
        {
            self.last_s = last_s;
            self.example = request;
        }

        add_new_words(&mut self.methods, &kind.needed_methods);
        add_new_words(&mut self.key_headers, &kind.needed_key_headers);
    }

    /// A note shows no remedy, so the text has the lines to add.
    fn note(&self, rule: &str) -> Finding {
        let mut fields = Vec::new();
        if !self.methods.is_empty() {
            fields.push(format!(r#"`"match": {{ "methods": {:?} }}`"#, self.methods));
        }
        if !self.key_headers.is_empty() {
            fields.push(format!(r#"`"key": {{ "also": {:?} }}`"#, self.key_headers));
        }

        let mut text = format!(
            "{} had a key that the rule {rule} ignored, the last at {}{}. Their retries run again. \
             To guard them, merge {} into the rule",
            many(self.requests, "request"),
            clock(self.last_s),
            of_request(self.example),
            fields.join(" and "),
        );
        if !self.methods.is_empty() {
            text += ". If the rule requires keys, the new methods then need them too";
        }

        let finding = line(FindingKind::Unguarded, text, MISSES, "");
        of_rule(rule, Level::Note, Finding { times_s: vec![self.last_s], ..finding })
    }
}

fn add_new_words<'a>(words: &mut Vec<&'a str>, text: &'a str) {
    for word in text.split_whitespace() {
        if !words.contains(&word) {
            words.push(word);
        }
    }
}
