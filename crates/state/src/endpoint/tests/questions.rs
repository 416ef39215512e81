//! Keys under `on_ambiguous: ask`, at servers with and without a URL at which to ask the service for the outcome.

use latchkey_core::operation::Claimed;

use super::*;

const ADDRESS: &str = "payments=http://127.0.0.1:9/questions";

async fn server(deciding: &[&str], trials: &[&str]) -> Bench {
    let bench = Bench::new().await;
    let asked_rules = AskedRules::parse(deciding, trials).unwrap();
    Bench { endpoint: bench.endpoint.with_asked_rules(asked_rules), ..bench }
}

async fn reply_to(bench: &Bench, operation: Operation) -> Reply {
    let result = bench.answers(&[operation]).await.remove(0);
    let OperationResult::Reply(reply) = result else { panic!("{result:?}") };
    reply
}

fn asking_claim(execution: u8) -> Operation {
    let mut operation = claim(1, execution);
    if let Event::Filter { event: FilterEvent::Claim(claim), .. } = &mut operation.event {
        claim.terms.on_ambiguous = OnAmbiguous::Ask;
    }
    operation
}

fn unknown_outcome(execution: u8, fence: Fence) -> Operation {
    let fail = Fail {
        execution: ExecutionId([execution; 16]),
        fence: Some(fence),
        fingerprint: Some(candidate(1).fingerprint),
        kind: FailKind::Ambiguous,
        status: Some(503),
        retry_after: Duration::ZERO,
        subject: subject(1),
        timing: Timing::InTime,
    };
    operation(1, FilterEvent::Fail(fail))
}

/// Runs key 1, which ends with an unknown outcome. Returns the grant of its claim.
async fn hold_key(bench: &Bench) -> Claimed {
    let reply = reply_to(bench, asking_claim(1)).await;
    let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
    assert_eq!(reply_to(bench, unknown_outcome(1, claimed.fence)).await, Reply::Reported);
    claimed
}

#[tokio::test]
async fn clients_must_retry_later_while_the_service_is_asked_about_an_unknown_outcome() {
    let bench = server(&[ADDRESS], &[]).await;
    let claimed = hold_key(&bench).await;
    assert_eq!(claimed.terms.on_ambiguous, OnAmbiguous::Ask);
    let asking = Verdict::Asking { last_status: Some(503), has_open_call: false };
    assert_eq!(reply_to(&bench, asking_claim(2)).await, Reply::NotClaimed(asking.clone()));
    assert_eq!(reply_to(&bench, unknown_outcome(9, Fence(1))).await, Reply::Fenced(asking));
    assert_eq!(bench.endpoint.meters().operations(OperationKind::Claim, ResultKind::Asking), 1);
}

#[tokio::test]
async fn an_unknown_outcome_is_held_for_an_operator_if_no_service_url_is_configured_to_decide_it() {
    let other_namespace = "other/payments=http://127.0.0.1:9/questions";
    let servers = [
        server(&[], &[]).await,
        server(&[], &[ADDRESS]).await,
        server(&[other_namespace], &[]).await,
    ];
    for bench in servers {
        let claimed = hold_key(&bench).await;
        assert_eq!(claimed.terms.on_ambiguous, OnAmbiguous::Hold);
        let held = Verdict::Held { last_status: Some(503) };
        assert_eq!(reply_to(&bench, asking_claim(2)).await, Reply::NotClaimed(held.clone()));
        assert_eq!(reply_to(&bench, unknown_outcome(9, Fence(1))).await, Reply::Fenced(held));
        let claims = |result| bench.endpoint.meters().operations(OperationKind::Claim, result);
        assert_eq!((claims(ResultKind::Held), claims(ResultKind::Asking)), (1, 0));
    }
}

#[tokio::test]
async fn the_service_is_asked_about_an_earlier_unknown_outcome_once_its_url_is_configured() {
    let bench = server(&[], &[]).await;
    hold_key(&bench).await;
    let mut asked_rules = AskedRules::default();
    asked_rules.add(ADDRESS, false).unwrap();
    let bench = Bench { endpoint: bench.endpoint.with_asked_rules(asked_rules), ..bench };
    let reply = reply_to(&bench, asking_claim(2)).await;
    assert_eq!(
        reply,
        Reply::NotClaimed(Verdict::Asking { last_status: Some(503), has_open_call: false })
    );
}

#[tokio::test]
async fn a_retry_while_the_service_is_asked_for_the_outcome_is_counted_as_blocked_not_as_rejected()
{
    let bench = server(&[ADDRESS], &[]).await;
    hold_key(&bench).await;
    reply_to(&bench, asking_claim(2)).await;
    let Bench { endpoint, driver, .. } = &bench;
    endpoint.flush(true).await.unwrap();

    let blocked = endpoint.conflicts().of_key(driver, Identity::of(&subject(1))).await.unwrap();
    assert_eq!(blocked.retries, 1);
    assert!(endpoint.conflicts().clashes(driver).await.unwrap().is_empty());
    let report = endpoint.client_reports().of_client(driver, "acme", |_| true).await.unwrap();
    assert!(report.examples.is_empty(), "{report:?}");
    let rows = read(driver, Width::Minute, 0, u64::MAX).await.unwrap();
    assert!(rows.iter().any(|row| row.what == Statistic::Asking));
    assert!(rows.iter().all(|row| !Statistic::REJECTIONS.contains(&row.what)));
}
