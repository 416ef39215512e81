//! Files about orders with several tries.

use serde_json::{Value, json};

use super::preview;
use crate::tests::order::Order;

#[tokio::test]
async fn a_line_about_an_earlier_try_never_decides_the_current_one() {
    let order = Order::start().await;
    let released = order.hold("card-a").await;
    order.change("release", json!({})).await;
    let stuck = order.hold("card-b").await;
    order.pass(2).await;
    let choices = |by: &str, exported_at: &str| json!({ "by": by, "template": "{name}", "paid": ["paid"], "unpaid": ["failed"], "exported_at": exported_at });
    let changes = async |lines: String, choices: &Value| {
        let mut preview = preview(&order.world, &format!("name,status\n{lines}\n"), choices).await;
        preview["changes"].take()
    };
    let after_both = "2027-01-15T08:00:04Z";

    for (by, earlier, current) in [("key", "card-a", "card-b"), ("upstream_key", &released, &stuck)]
    {
        let choices = choices(by, after_both);
        for (lines, wanted) in [
            (format!("{earlier},paid"), 0),
            (format!("{earlier},failed"), 0),
            (format!("{earlier},paid\n{current},failed"), 0),
            (format!("{earlier},failed\n{current},failed"), 1),
            (format!("{earlier},failed\n{current},paid"), 1),
        ] {
            assert_eq!(changes(lines.clone(), &choices).await, wanted, "{lines}");
        }
    }
    // This may be the file that has released the first try.
    assert_eq!(changes("1001,failed".to_owned(), &choices("label", "now")).await, 0);
    assert_eq!(changes("1001,failed".to_owned(), &choices("label", after_both)).await, 1);
}
