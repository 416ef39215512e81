//! A list of thousands of keys.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use latchkey_harness::sizes::size;
use latchkey_tests::bench::Filler;
use latchkey_tests::wait::DEADLINE;

use super::stand::{Seat, prove};

/// The largest batch that the server takes.
const BATCH: u64 = 1_000;

/// New keys for each step of the mouse wheel.
const NEW_KEYS: u64 = 20;

/// How often the list must change.
const UPDATES: u32 = 5;

/// Marks the rows of the list.
const MARK: &str = "window.marked = new Map([...document.querySelectorAll('#keys tbody tr')] \
    .map(it => [it.dataset.identity, it]))";

/// How many rows are new since then, and how many were drawn again.
const NEW_AND_REDRAWN: &str = "{ \
    const rows = [...document.querySelectorAll('#keys tbody tr')]; \
    const known = rows.filter(it => window.marked.has(it.dataset.identity)); \
    [rows.length - known.length, \
        known.filter(it => window.marked.get(it.dataset.identity) !== it).length] }";

#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_keys_in_flight_are_scrolled_while_only_new_rows_are_drawn() {
    prove(&[], async |act, visit| {
        let mut filler = Filler::new(act.stage.server.address());
        for _ in 0..size(2_000, 10_000) / BATCH {
            filler.leave_open(BATCH).await?;
        }
        // One new key in fifty is of the last client, and comes first.
        let list = "/in-flight?limit=200&sort=client&reverse=true";
        let anna = visit.sign_in(act, "operator", list).await?;
        anna.lists(200).await?;
        let mut updated_at = Instant::now();
        let (mut by, mut updates) = (400, 0);
        while updates < UPDATES {
            ensure!(updated_at.elapsed() < DEADLINE, "the list was updated {updates} times");
            anna.evaluate(MARK).await?;
            filler.leave_open(NEW_KEYS).await?;
            by = scroll(&anna, by).await?;
            let rows = anna.evaluate(NEW_AND_REDRAWN).await?;
            ensure!(rows[1] == 0, "the update drew {} known rows again", rows[1]);
            if rows[0] != 0 {
                (updates, updated_at) = (updates + 1, Instant::now());
            }
        }
        Ok(())
    })
    .await;
}

/// Scrolls by this many pixels, and returns how to go on: at each end, the other way.
async fn scroll(anna: &Seat, by: i32) -> anyhow::Result<i32> {
    anna.scroll(by).await?;
    let place = "[scrollY, document.documentElement.scrollHeight - innerHeight]";
    let place = anna.evaluate(place).await?;
    let (y, end) = place[0].as_f64().zip(place[1].as_f64()).context("no place")?;
    Ok(match (y <= 0.0, y + 1.0 >= end) {
        (_, true) => -by.abs(),
        (true, false) => by.abs(),
        (false, false) => by,
    })
}
