use latchkey_core::time::SECOND_US;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};
use serde_json::json;

use super::*;

/// Gives the status these findings of one kind for some minutes, and returns the rules that messages tell of.
async fn told(
    driver: &Driver,
    clock: &StoreClock,
    minutes: u64,
    open: &[(&'static str, bool)],
) -> Vec<&'static str> {
    let finding = |(rule, is_urgent): &(&str, bool)| {
        let finding = json!({
            "kind": "errors", "rule": rule, "is_urgent": is_urgent, "text": "", "remedy": "", "page": "/", "times_s": [],
        });
        serde_json::from_value(finding).unwrap()
    };
    let status = Status { findings: open.iter().map(finding).collect(), ..Status::default() };
    let mut rules = Vec::new();
    for _ in 0..6 * minutes {
        clock.advance(10 * SECOND_US);
        driver.ping().await.unwrap();
        for situation in situation::of_findings(&status, driver.moment().now) {
            if let TurnResult::Taken(turn) = sent::take_turn(driver, &situation).await.unwrap() {
                rules.extend(turn.news.indexes.iter().map(|index| open[*index].0));
                sent::end_turn(driver, &situation, &turn, &Ok(())).await.unwrap();
            }
        }
    }
    rules
}

#[tokio::test]
async fn each_rules_finding_is_told_when_it_begins_returns_or_becomes_urgent() {
    let clock = StoreClock::manual(StoreTime(1_800_000_000 * SECOND_US));
    let driver = Driver::new(Arc::new(MemoryStore::new(clock.clone())), clock.clone());
    let [refunds, cards, events] = ["refunds", "cards", "events"].map(|rule| (rule, true));
    for (what, minutes, open, news) in [
        ("the first", 2, vec![refunds], vec!["refunds"]),
        ("a second", 8, vec![refunds, cards], vec!["cards"]),
        ("a third, while the second pauses", 2, vec![refunds, ("events", false)], vec!["events"]),
        ("a flicker", 2, vec![refunds, cards, ("events", false)], vec![]),
        ("more urgent", 2, vec![refunds, events], vec!["events"]),
        ("less urgent", 8, vec![("refunds", false), events], vec![]),
        ("a return next to an open finding", 2, vec![cards, events], vec!["cards"]),
    ] {
        assert_eq!(told(&driver, &clock, minutes, &open).await, news, "{what}");
    }
}
