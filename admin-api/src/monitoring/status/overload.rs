//! Names the slow part behind refusals for overload. Each gateway says what its refused requests
//! have waited for, if one part stands out.

use latchkey_api::overview::status::Finding;
use latchkey_api::results::RequestResult;
use latchkey_state::statistics::Statistic;

/// Each part's statistic, the end of the finding's text, and the remedy.
const SLOW_PARTS: [(Statistic, &str, &str); 3] = [
    (
        Statistic::SlowGateway,
        "The gateway itself is the slow part",
        "Envoy lacks CPU time. Give it more cores and workers, or add gateways.",
    ),
    (
        Statistic::SlowStore,
        "The server or its store is the slow part",
        "Check their CPU time, the store's disk, and the network between them and the gateways.",
    ),
    (
        Statistic::SlowService,
        "Your service is the slow part",
        "Find out why it answers slowly. If that is normal, slow down the client that sends too \
         much, or raise `limits.executions_max` or `limits.client_percent`.",
    ),
];

const UNCLEAR: (&str, &str) = (
    "Latchkey cannot tell which part is slow",
    "Compare the times of claim, upstream and store in Envoy's access log, and check Envoy's CPU \
     time. Large bodies can also fill `limits.bytes_max`.",
);

/// Adds the part that most refusals blame to `finding`. `count` gives a statistic's number.
pub(super) fn with_slow_part(finding: Finding, count: impl Fn(Statistic) -> u64) -> Finding {
    let refusals = count(Statistic::Result(RequestResult::GatewayOverloaded));
    let blamed = SLOW_PARTS.into_iter().find(|(statistic, ..)| 2 * count(*statistic) > refusals);
    let (sentence, remedy) = blamed.map_or(UNCLEAR, |(_, sentence, remedy)| (sentence, remedy));

    Finding { text: format!("{}. {sentence}", finding.text), remedy: remedy.to_owned(), ..finding }
}
