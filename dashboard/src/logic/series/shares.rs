//! Computes shares of requests, and formats them as percentages.

/// `number` as a share of `requests`, in thousandths. It rounds to the nearest.
#[must_use]
pub const fn rate(number: u64, requests: u64) -> u64 {
    match number.saturating_mul(1_000).saturating_add(requests / 2).checked_div(requests) {
        Some(rate) => rate,
        None => 0,
    }
}

/// `number` as a percentage of `requests`. A small share is never shown as none.
#[must_use]
pub fn share(number: u64, requests: u64) -> String {
    let is_below_a_thousandth = number > 0 && number.saturating_mul(1_000) < requests;
    if is_below_a_thousandth {
        return "< 0.1 %".to_owned();
    }

    // Below 10 %, show one decimal.
    let thousandths = rate(number, requests);
    if thousandths < 100 {
        return percent(thousandths);
    }

    let hundredths = number.saturating_mul(100).saturating_add(requests / 2) / requests;
    format!("{hundredths} %")
}

/// `thousandths` as a percentage.
#[must_use]
pub fn percent(thousandths: u64) -> String {
    match thousandths {
        1..100 => format!("{}.{} %", thousandths / 10, thousandths % 10),
        _ => format!("{} %", (thousandths + 5) / 10),
    }
}
