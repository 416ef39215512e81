//! The outcome of a key for each response of the upstream, in every mode.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Request, Response};
use latchkey_tests::http1::Message;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, OUTCOME_UNKNOWN, any_mode, check_problem, check_status, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;

/// The stage's rules: one holds unknown outcomes, and one runs them again.
const HOLDS: &str = "payments";
const REEXECUTES: &str = "orders";

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn unchanged(_: &mut Setup) -> anyhow::Result<()> {
    Ok(())
}

/// A request that first gets `first`, and 201 if it is executed again.
struct Trial<'a> {
    act: &'a Act<'a>,
    upstream: &'a Scripted,
    name: String,
    request: Request,
    status: u16,
}

// === impl Trial ===

impl<'a> Trial<'a> {
    fn new(
        act: &'a Act<'_>,
        upstream: &'a Scripted,
        book: &str,
        (status, headers): (u16, &[&str]),
    ) -> Self {
        let suffix = headers.concat().replace([':', ' '], "");
        let name = format!("{book}-{status}-{suffix}");
        let body = if matches!(status, 204 | 304) { "" } else { "the first response" };
        let first = response(status, &[headers, &["location: /made"]].concat(), body);
        upstream.respond_with(&name, &[first, response(201, &["location: /made-again"], "again")]);
        let request = Request::post(&path(book, &name)).key(&name).bytes("an order");
        Self { act, upstream, name, request, status }
    }

    async fn send(&self, status: u16, replayed: bool) -> anyhow::Result<Response> {
        let response = self.act.send(&self.request).await?;
        check_status(&response, status)?;
        let header = response.header("idempotent-replayed");
        ensure!(header == replayed.then_some("true"), "replayed: {header:?}");
        let outcome = response.header("idempotency-outcome");
        ensure!(
            outcome.is_none(),
            "the client got the upstream's header for the gateway: {outcome:?}"
        );
        Ok(response)
    }

    fn received(&self, times: usize) -> anyhow::Result<Vec<Message>> {
        let received = self.upstream.received(&self.name, times)?;
        for (attempt, request) in (1..).zip(&received) {
            let sent: Option<u32> =
                request.header("idempotency-attempt").and_then(|it| it.parse().ok());
            ensure!(sent == Some(attempt), "attempt {attempt} was sent as {sent:?}");
            let key = request.header("idempotency-key");
            ensure!(key.is_some() && key == received[0].header("idempotency-key"), "{key:?}");
        }
        Ok(received)
    }

    /// A different request with this key gets 422, and changes nothing.
    async fn rejects_another(&self) -> anyhow::Result<()> {
        let other = self.request.clone().bytes("another order");
        check_problem(&self.act.send(&other).await?, 422, "idempotency-key-reused")
    }

    /// `x-should-retry: false` stops libraries that retry some statuses, and marks those that are no plain decline.
    fn check_retry(&self, response: &Response) -> anyhow::Result<()> {
        let wanted = matches!(self.status, 406 | 408 | 409 | 424 | 429 | 500..).then_some("false");
        let header = response.header("x-should-retry");
        ensure!(header == wanted, "x-should-retry: {header:?}");
        Ok(())
    }

    /// Every retry gets the first response.
    async fn is_final(&self) -> anyhow::Result<()> {
        let first = self.send(self.status, false).await?;
        self.check_retry(&first)?;
        self.rejects_another().await?;
        for _ in 0..2 {
            let again = self.send(self.status, true).await?;
            self.check_retry(&again)?;
            ensure!(again.body == first.body, "{:?} became {:?}", first.body, again.body);
            ensure!(again.header("location") == Some("/made"), "{:?}", again.headers);
        }
        self.received(1).map(drop)
    }

    /// The retry executes, and its response is final.
    async fn is_executed_again(&self) -> anyhow::Result<()> {
        let first = self.send(self.status, false).await?;
        ensure!(first.header("location") == Some("/made"), "the client got another response");
        // Other statuses can free the key.
        if matches!(self.status, 408 | 444..=510 | 512..) || self.name.ends_with("ambiguous") {
            self.rejects_another().await?;
        }
        self.send(201, false).await?;
        let again = self.send(201, true).await?;
        ensure!(again.header("location") == Some("/made-again"), "{:?}", again.headers);
        self.received(2).map(drop)
    }

    /// The client gets the response, and its retry gets `outcome-unknown`.
    async fn is_held(&self) -> anyhow::Result<()> {
        let first = self.send(self.status, false).await?;
        ensure!(first.header("x-should-retry") == Some("false"), "{:?}", first.headers);
        self.rejects_another().await?;
        for _ in 0..2 {
            check_problem(&self.act.send(&self.request).await?, 409, OUTCOME_UNKNOWN)?;
        }
        self.received(1).map(drop)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejections_and_successes_are_final() {
    play_scripted(any_mode(), unchanged, async |act, upstream, _| {
        for book in [HOLDS, REEXECUTES] {
            for status in [
                200, 201, 202, 203, 204, 205, 301, 302, 303, 304, 307, 308, 400, 402, 404, 405,
                406, 409, 410, 412, 413, 415, 420, 422, 424, 430, 451, 463, 501, 505, 510,
            ] {
                let trial = Trial::new(act, upstream, book, (status, &[]));
                trial.is_final().await.with_context(|| trial.name.clone())?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statuses_that_do_not_concern_the_operation_are_executed_again() {
    play_scripted(any_mode(), unchanged, async |act, upstream, _| {
        for book in [HOLDS, REEXECUTES] {
            for status in [401, 403, 407, 421, 425, 429, 511] {
                let trial = Trial::new(act, upstream, book, (status, &[]));
                trial.is_executed_again().await.with_context(|| trial.name.clone())?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_decides_about_statuses_that_may_hide_a_success() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        for status in
            [408, 444, 460, 499, 500, 502, 503, 504, 507, 520, 522, 524, 530, 561, 598, 599]
        {
            let trial = Trial::new(act, upstream, HOLDS, (status, &[]));
            trial.is_held().await.with_context(|| trial.name.clone())?;
            let trial = Trial::new(act, upstream, REEXECUTES, (status, &[]));
            trial.is_executed_again().await.with_context(|| trial.name.clone())?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_upstreams_outcome_header_overrides_the_status() {
    const FINAL: &[&str] = &["idempotency-outcome: final"];
    const RETRYABLE: &[&str] = &["idempotency-outcome: retryable"];
    const AMBIGUOUS: &[&str] = &["Idempotency-Outcome: ambiguous"];
    const NONSENSE: &[&str] = &["idempotency-outcome: perhaps"];
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        for book in [HOLDS, REEXECUTES] {
            for first in [(500, FINAL), (503, FINAL), (429, FINAL), (201, FINAL), (201, NONSENSE)] {
                let trial = Trial::new(act, upstream, book, first);
                trial.is_final().await.with_context(|| trial.name.clone())?;
            }
            for first in [(201, RETRYABLE), (404, RETRYABLE), (500, RETRYABLE), (429, NONSENSE)] {
                let trial = Trial::new(act, upstream, book, first);
                trial.is_executed_again().await.with_context(|| trial.name.clone())?;
            }
        }
        for first in [(201, AMBIGUOUS), (404, AMBIGUOUS), (429, AMBIGUOUS), (500, NONSENSE)] {
            let trial = Trial::new(act, upstream, HOLDS, first);
            trial.is_held().await.with_context(|| trial.name.clone())?;
            let trial = Trial::new(act, upstream, REEXECUTES, first);
            trial.is_executed_again().await.with_context(|| trial.name.clone())?;
        }
        Ok(())
    })
    .await;
}
