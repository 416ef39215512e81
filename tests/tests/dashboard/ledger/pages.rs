//! What each page must show, counted from the book.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use latchkey_tests::scenario::Act;
use latchkey_tests::wait::{DEADLINE, until_within};

use super::book::{Book, CLIENTS, Filter, Got, Key, Line, RULES};
use super::screen::{Part, check, counted};
use crate::stand::{Seat, Visit};

const OUTCOMES: [&str; 6] =
    ["Succeeded", "Declined", "Not done", "Unknown", "Duplicates stopped", "Other"];

fn count(lines: &[&Line], got: Got) -> usize {
    lines.iter().filter(|line| line.got == got).count()
}

/// The cells of [`OUTCOMES`].
fn outcomes(lines: &[&Line]) -> String {
    let cell =
        |outcome| lines.iter().filter(|line| line.got.outcome() == outcome).count().to_string();
    OUTCOMES.map(cell).join(" | ")
}

/// The cells with the client and the rule.
fn owner(key: &Key) -> String {
    format!("{} | {}", key.client, key.rule)
}

fn by_owner<'a>(lines: &[&'a Line]) -> BTreeMap<String, Vec<&'a Line>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for line in lines {
        groups.entry(owner(&line.key)).or_default().push(*line);
    }
    groups
}

/// A share as people read it. Only a small one has a decimal.
fn percent(part: usize, all: usize) -> String {
    let percent = 100.0 * part as f64 / all.max(1) as f64;
    let tenths = (percent * 10.0).round();
    if part > 0 && tenths < 100.0 {
        return format!("{:.1} %", tenths / 10.0);
    }
    format!("{} %", percent.round())
}

fn many(number: usize, one: &str, several: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { several })
}

pub(super) async fn overview(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    // This table names its own time, which is the last 15 minutes.
    let rules = RULES.map(|rule| {
        let lines = book.lines(&Filter { rule: Some(rule), ..Filter::default() });
        let missed = book.misses.iter().filter(|missed| **missed == rule).count();
        format!("{rule} | {} | {missed}", outcomes(&lines))
    });
    let stuck = count(&book.open(), Got::Crashed);

    for filter in book.times() {
        let lines = book.lines(&filter);
        let period = match filter.minutes {
            _ if filter.time.is_some() => "Chosen time",
            None => "Last 15 min",
            Some(60) => "Last 1 h",
            Some(1_440) => "Last 24 h",
            Some(10_080) => "Last 7 days",
            Some(_) => "Last 30 days",
        };
        let conflicts = count(&lines, Got::StillRunning);
        let requests = many(lines.len(), "request", "requests");
        let retries = many(count(&lines, Got::PaidOnRetry), "retry", "retries");

        let parts = [
            Part::rows("#rules", &[0, 2, 3, 4, 5, 6, 7, 8], rules.to_vec()),
            Part::chart("#outcomes", lines.iter().map(|line| line.got.outcome())),
            Part::links("[data-figure=conflict_rate]", vec![filter.address("/conflicts")]),
            Part::texts("[data-figure=in_flight] .figure-value", vec![stuck.to_string()]),
            Part::texts(
                "[data-figure=conflict_rate] :is(.figure-value, .faint)",
                vec![
                    percent(conflicts, lines.len()),
                    format!("{period}: {conflicts} of {requests} found their key running"),
                ],
            ),
            Part::texts(
                "[data-figure=budgets] .faint",
                vec![format!("{period}: {retries} allowed, 0 rejected")],
            ),
        ];
        check(seat, &filter.address("/"), &parts).await?;
    }
    Ok(())
}

pub(super) async fn requests(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    for filter in book.filters() {
        let (mut rows, mut links) = (Vec::new(), Vec::new());
        for (owner, lines) in by_owner(&book.lines(&filter)) {
            let rejected = lines.iter().filter(|line| line.got.error().is_some()).count();
            rows.push(format!("{owner} | {} | {rejected}", outcomes(&lines)));
            if rejected > 0 {
                let Key { rule, client, .. } = lines[0].key;
                let of_row = Filter { rule: Some(rule), client: Some(client), ..filter.clone() };
                links.push(of_row.address("/conflicts"));
            }
        }

        let choices = RULES.iter().chain(&["All rules"]).map(|rule| (*rule).to_owned());
        // The ledger knows no latencies, but it knows whether a claim was timed.
        let has_claims = book.lines(&filter).iter().any(|line| !line.key.name.is_empty());
        let parts = [
            Part::has_points("#claim-latency", has_claims),
            Part::rows("#clients", &[0, 1, 2, 3, 4, 5, 6, 7, 8], rows),
            Part::links("#clients td a", links),
            Part::texts("[aria-label=Rule] a", choices.collect()),
        ];
        check(seat, &filter.address("/traffic"), &parts).await?;
    }
    Ok(())
}

pub(super) async fn rejections(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    for filter in book.filters() {
        let lines = book.lines(&filter);

        let mut conflicts = Vec::new();
        for (owner, lines) in by_owner(&lines) {
            let number = count(&lines, Got::StillRunning);
            if number > 0 {
                conflicts.push(format!("{owner} | {number} | {}", percent(number, lines.len())));
            }
        }

        let rejected =
            Vec::from_iter(lines.iter().filter_map(|line| Some((&line.key, line.got.error()?))));
        let errors =
            counted(rejected.iter().map(|(key, error)| format!("{} | {error}", owner(key))));
        let named = rejected.iter().filter(|(key, _)| !key.name.is_empty());
        let keys = counted(named.map(|(key, _)| format!("{} | {}", key.name, owner(key))));

        let parts = [
            Part::rows("#conflicts", &[0, 1, 2, 3], conflicts),
            Part::rows("#errors", &[0, 1, 2, 3], errors),
            Part::rows("#conflicts-by-key", &[0, 3, 2, 1], keys),
            Part::chart("#refused", rejected.iter().map(|(_, error)| *error)),
        ];
        check(seat, &filter.address("/conflicts"), &parts).await?;
    }
    Ok(())
}

pub(super) async fn budgets(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    for filter in book.filters() {
        let retries = count(&book.lines(&filter), Got::PaidOnRetry);

        // The table names its own time. Its numbers are of the last minute, which moves on.
        let mut names = BTreeSet::new();
        for Line { key, .. } in book.lines(&Filter { minutes: None, time: None, ..filter.clone() })
        {
            names.insert(format!("{}, {}", key.rule, key.client));
            if filter.client.is_none() {
                names.insert(key.rule.to_owned());
            }
        }

        let parts = [
            Part::chart("#retries", vec!["Allowed"; retries]),
            Part::rows("#budgets", &[0], Vec::from_iter(names)),
        ];
        check(seat, &filter.address("/budgets"), &parts).await?;
    }
    Ok(())
}

pub(super) async fn missed(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    for rule in RULES.map(Some).into_iter().chain([None]) {
        let misses = book.misses.iter().filter(|missed| rule.is_none_or(|rule| rule == **missed));
        let rows = counted(misses.map(|rule| format!("PUT /{rule}/{{id}} | {rule}")));
        let address = Filter { rule, ..Filter::default() }.address("/missed");
        check(seat, &address, &[Part::rows("#missed", &[0, 1, 3], rows)]).await?;
    }
    Ok(())
}

pub(super) async fn open_keys(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    let lists = async |query: &str, is_listed: &dyn Fn(&Line) -> bool| {
        let lines = book.open().into_iter().filter(|line| is_listed(line));
        let rows =
            Vec::from_iter(lines.map(|line| format!("{} | {}", line.key.name, owner(&line.key))));

        let mut parts = Vec::new();
        if !rows.is_empty() {
            parts.push(Part::texts(".pages > p", vec![many(rows.len(), "key", "keys")]));
        }
        parts.push(Part::rows("#keys", &[1, 6, 5], rows));
        check(seat, &format!("/in-flight?{query}"), &parts).await
    };

    // Each list differs from the one before, so the rows of that one cannot pass for its own.
    lists("method=POST&namespace=demo&attempt_min=1", &|_| true).await?;
    lists("state=held", &|line| line.got == Got::Crashed).await?;
    lists("status=429", &|line| line.got == Got::Throttled).await?;
    lists("stuck=true", &|line| line.got == Got::Crashed).await?;
    lists("age_min_s=3600", &|_| false).await?;
    lists("in_flight=true", &|line| line.got == Got::Crashed).await?;
    for (rule, client) in RULES.into_iter().zip(CLIENTS) {
        lists(&format!("rule={rule}"), &|line| line.key.rule == rule).await?;
        lists(&format!("client={client}"), &|line| line.key.client == client).await?;
    }
    for round in &book.rounds {
        let query = format!("from_us={}000000&until_us={}000000", round.start, round.end);
        lists(&query, &|line| round.contains(&line.at_s)).await?;
    }
    Ok(())
}

pub(super) async fn stored_errors(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    let declined = book.lines.iter().filter(|line| line.got == Got::Declined);
    let rows = counted(declined.map(|line| format!("{} demo | 402", line.key.rule)));
    check(seat, "/stored-errors", &[Part::rows("#stored-errors", &[0, 1, 2], rows)]).await
}

/// The page of each key that was replayed.
pub(super) async fn replays(
    act: &Act<'_>,
    visit: &Visit,
    seat: &Seat,
    book: &Book,
) -> anyhow::Result<()> {
    let replayed = Vec::from_iter(book.lines.iter().filter(|line| line.got == Got::Replayed));
    for lines in replayed.chunk_by(|one, other| one.key == other.key) {
        let Key { name, client, .. } = &lines[0].key;
        let found = visit.find(act, &seat.token, client, name).await?;
        let identity = found["identity"].as_str().context("no identity")?;

        check(seat, &format!("/keys/{identity}"), &[]).await?;
        let times = many(lines.len(), "time", "times");
        seat.sees_text("#replays", &format!("Replayed {times}, last ")).await?;
    }
    Ok(())
}

pub(super) async fn reports(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    for client in CLIENTS {
        let lines = book.lines(&Filter { client: Some(client), ..Filter::default() });
        let replays = count(&lines, Got::Replayed);
        let rejected = lines.iter().filter(|line| line.got.error().is_some()).count();
        let sentences = format!(
            "you sent {}. {} ran, {replays} got the response to an earlier attempt, and we rejected \
             {rejected}.",
            many(lines.len(), "request", "requests"),
            lines.len() - replays - rejected,
        );

        check(seat, &format!("/clients?client={client}"), &[]).await?;
        // A server writes its reports once a minute.
        until_within(2 * DEADLINE, "the report agrees with the ledger", async || {
            let report = seat.text(".report").await?;
            ensure!(report.contains(&sentences), "the ledger has {sentences:?}: {report}");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// The audit log, and the list of requests that ran after a release.
pub(super) async fn decisions(seat: &Seat, book: &Book) -> anyhow::Result<()> {
    let logs = async |query: &str, rows: Vec<String>| {
        let address = format!("/audit?action=release&{query}");
        check(seat, &address, &[Part::rows("#audit", &[1, 3], rows)]).await
    };

    let (mut groups, mut single_keys) = (Vec::new(), Vec::new());
    for decision in &book.decisions {
        let rows = decision.keys.iter().map(|key| format!("{} | {}", decision.operator, key.name));
        let rows = Vec::from_iter(rows);
        let group = match &rows[..] {
            [only] => only.clone(),
            several => format!("{} | {} keys", decision.operator, several.len()),
        };
        logs(&format!("actor={}", decision.operator), vec![group.clone()]).await?;
        logs(&format!("subject={}", decision.keys[0].name), vec![rows[0].clone()]).await?;
        groups.push(group);
        single_keys.extend(rows);
    }
    logs("people=true&from=2000-01-01", groups).await?;
    logs("to=2000-01-01", Vec::new()).await?;
    logs("grouped=false", single_keys).await?;

    let released = Vec::from_iter(book.decisions.iter().flat_map(|decision| &decision.keys));
    for name in RULES.into_iter().chain(CLIENTS) {
        let keys = released.iter().filter(|key| key.rule == name || key.client == name);
        let rows = keys.map(|key| format!("{} | {}, {}", key.name, key.client, key.rule));
        let address = format!("/duplicates?after_release=true&search={name}");
        check(seat, &address, &[Part::rows("#duplicates", &[0, 3], rows.collect())]).await?;
    }
    for (checked, keys) in [(false, &released[..]), (true, &[])] {
        let rows = keys.iter().map(|key| key.name.clone()).collect();
        let address = format!("/duplicates?after_release=true&checked={checked}");
        check(seat, &address, &[Part::rows("#duplicates", &[0], rows)]).await?;
    }

    // Nothing may have run twice, so that list's file has only its heading.
    check(seat, "/duplicates", &[Part::rows("#duplicates", &[0], Vec::new())]).await?;
    let file = "fetch(document.querySelector('a[download]').href).then(it => it.text())";
    let file = seat.evaluate(file).await?;
    ensure!(file.as_str().is_some_and(|file| file.lines().count() == 1), "{file}");
    Ok(())
}
