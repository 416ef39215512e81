//! The checks of `latchkey ask-test`: race payments against questions ("did it take effect?"), and
//! judge the service. Each attempt at a payment has a rising number, its *fence*. The answer
//! `not_done` *closes* the attempt: from then on, the service must refuse that key's attempts up to
//! and including that fence.
//!
//! A refusal alone proves nothing, because the service may refuse the sample for any other reason.
//! So a refusal counts only if the same request then pays with a higher fence, as a client's retry
//! would.

use std::time::{Duration, Instant};

use latchkey_admin_api::{DoneResult, InvalidResult, Statement, check_done, kind_of, printable};
use tokio::time::{sleep, timeout};

use super::findings::{Check, Findings, Mistake, Stop};
use super::sample::SampleAttempt;
use super::service::{Effect, Payment, Reply, Service, Signature};
use crate::output::print_aside;

/// Between two questions about one key.
const PAUSE: Duration = Duration::from_millis(500);

const NOT_FOUND: &str = "the endpoint has not found a request that succeeded";

const HOW_TO_REFUSE: &str =
    "Refuse a closed attempt with 503 and `Idempotency-Outcome: retryable`.";

/// How many payments the test makes. Each key pays once: one key for the first payment, three for
/// closed attempts, and one for each race.
pub(super) const fn payments(races: u32) -> u32 {
    4 + races
}

/// Each key but the first can need a retry, and one more key shows why a retry was refused.
pub(super) const fn payment_requests_max(races: u32) -> u32 {
    2 * payments(races)
}

/// About how many questions the test asks: three before any payment, and about three for each key.
pub(super) const fn questions(races: u32) -> u32 {
    3 + 3 * payments(races)
}

pub(super) struct Checks<'a> {
    service: &'a Service,
    /// How long a question is repeated.
    wait: Duration,
    findings: Findings,
    /// The shortest time that a successful payment took, or `MAX` before the first. The first
    /// payment is often slow, because the service is cold.
    shortest_payment: Duration,
}

/// What became of an attempt that `not_done` should have stopped. The texts say what has happened.
enum AfterClose {
    Ran(String),
    Refused,
    /// It had no effect, but its response could also have come from a proxy or a crash.
    RefusedUnclearly(String),
    /// It got a success, and the service does not know of a payment.
    Contradicted(String),
    NotProven(String),
}

/// What a question during a payment has shown.
enum Race {
    /// A valid answer, which fits the payment's result.
    Safe,
    /// The payment was over before the question, or the question got no answer.
    Missed,
    /// The findings say why more races are of no use.
    Ended,
}

/// The result of asking about a successful payment until the answer is `done`.
struct Search {
    last: Reply,
    /// Whether any answer was `not_done`.
    was_denied: bool,
    /// Whether the first question got a valid answer. Only that proves the absence of a lag,
    /// because a replica may have caught up before a later question.
    is_prompt: bool,
    took: Duration,
}

impl<'a> Checks<'a> {
    pub(super) fn new(service: &'a Service, wait: Duration) -> Self {
        Self { service, wait, findings: Findings::default(), shortest_payment: Duration::MAX }
    }

    pub(super) fn into_findings(self) -> Findings {
        self.findings
    }

    /// The checks that make no payment come first.
    pub(super) async fn run(&mut self, races: u32) -> Result<(), Stop> {
        print_aside("Asking about a new key\n");
        let can_close = self.ask_about_new_key().await?;

        print_aside("Asking without the right signature\n");
        self.ask_without_signature().await;

        print_aside("Sending the request, and then asking\n");
        self.pay_then_ask().await?;

        if !can_close {
            return Err(Stop("the endpoint does not say `not_done` about a new key"));
        }
        self.ask_then_pay().await?;
        self.ask_late_then_pay().await?;
        self.pay_and_ask_at_once(races).await
    }

    /// Returns whether the answer is `not_done`.
    async fn ask_about_new_key(&mut self) -> Result<bool, Stop> {
        let attempt = SampleAttempt::first();
        // A wrong address or secret shows at once, without the wait for a final answer.
        let mut reply = self.service.ask(&attempt, Signature::Right).await;
        if matches!(reply.statement, Statement::StillWorking) {
            reply = self.ask_until_final(&attempt).await;
        }

        let got = format!("The question got {reply}.");
        match (&reply.statement, reply.status) {
            (Statement::NotDone | Statement::StillWorking, _) => {
                let can_close = matches!(reply.statement, Statement::NotDone);
                self.findings.pass(Check::Answer, if can_close { String::new() } else { got });
                return Ok(can_close);
            }
            (Statement::Done(_), _) => {
                let detail = format!(
                    "{got} But nothing was sent with this key. Look the request up by `key`."
                );
                self.findings.fail(Check::Answer, None, detail);
            }
            // No response, a rate limit, or a proxy that could not reach the service.
            (Statement::NoAnswer, None | Some(429 | 502..=504)) => {
                let mut detail = format!("{got} Check --ask, and your service's log.");
                if reply.status.is_none() && self.service.asks_with_tls() {
                    detail += " For a private authority, pass --ask-ca-file.";
                }
                self.findings.not_proven(Check::Answer, detail);
            }
            (Statement::NoAnswer, Some(status)) => {
                let advice = match status {
                    401 | 403 => {
                        "Check that your service has the same webhook secret, and the right time."
                    }
                    300..=399 => {
                        "Latchkey follows no redirects, so pass the final address in --ask."
                    }
                    _ => {
                        "Check --ask, and your service's log. docs/asking.md describes the answers."
                    }
                };
                self.findings.fail(Check::Answer, None, format!("{got} {advice}"));
            }
        }
        Err(Stop("the first question got no usable answer"))
    }

    async fn ask_without_signature(&mut self) {
        for (signature, question) in [
            (Signature::Wrong, "A question with another secret's signature"),
            (Signature::Missing, "A question without a signature"),
        ] {
            let reply = self.service.ask(&SampleAttempt::first(), signature).await;
            let got = format!("{question} got {reply}.");
            if !matches!(reply.statement, Statement::NoAnswer) {
                self.findings.fail(Check::Signature, Some(Mistake::SignatureIgnored), got);
            } else if !matches!(reply.status, Some(400..=407)) {
                let detail = format!("{got} That can have other causes. Reject it with 401.");
                self.findings.not_proven(Check::Signature, detail);
            }
        }
        self.findings.pass(Check::Signature, String::new());
    }

    async fn pay_then_ask(&mut self) -> Result<(), Stop> {
        let attempt = SampleAttempt::first();
        let payment = self.service.pay(&attempt).await;
        if payment.effect != Effect::Paid {
            let detail = format!(
                "The sample request got {payment}. The checks need a request that succeeds, so \
                 check --pay, --header and the body."
            );
            self.findings.not_proven(Check::AfterSuccess, detail);
            return Err(Stop("the sample request does not succeed"));
        }

        self.ask_after_success(&attempt, &payment).await?;
        if !self.findings.has_failed(Check::AfterSuccess) {
            self.ask_about_next_attempt(&attempt, &payment).await?;
        }
        Ok(())
    }

    /// `not_done` speaks for all attempts up to its fence, so it must not overlook an earlier
    /// attempt's payment.
    async fn ask_about_next_attempt(
        &mut self,
        paid: &SampleAttempt,
        payment: &Payment,
    ) -> Result<(), Stop> {
        let search = self.ask_until_done(&paid.next()).await;
        if !matches!(search.last.statement, Statement::NotDone) {
            return self.judge_search(&search, payment);
        }
        let detail = "A question about the attempt that succeeded got `done`. One about the next \
                      attempt got `not_done`.";
        self.findings.fail(Check::AfterSuccess, Some(Mistake::LooksUpByFence), detail.to_owned());
        Err(Stop(NOT_FOUND))
    }

    /// Checks that the service finds a successful payment whose attempt no question has closed.
    async fn ask_after_success(
        &mut self,
        attempt: &SampleAttempt,
        payment: &Payment,
    ) -> Result<(), Stop> {
        self.shortest_payment = self.shortest_payment.min(payment.took);
        let search = self.ask_until_done(attempt).await;
        self.judge_search(&search, payment)
    }

    fn judge_search(&mut self, search: &Search, payment: &Payment) -> Result<(), Stop> {
        let check = Check::AfterSuccess;
        let last = &search.last;
        let seconds = search.took.as_secs_f32();
        let denied = format!("A request got {payment}, and a question after that got `not_done`.");

        if let Statement::Done(result) = &last.statement {
            if search.was_denied {
                let detail = format!("{denied} Only {seconds:.1} s later, the answer was `done`.");
                self.findings.fail(check, Some(Mistake::LaggingReplica), detail);
            } else if search.is_prompt {
                self.findings.pass(check, String::new());
            }
            self.check_response(result, payment);
            return Ok(());
        }

        let later = format!("After {seconds:.0} s, the question got {last}.");
        if matches!(payment.status, Some(300..=399)) {
            self.service.note_effect(payment, Effect::Unclear);
            let detail = format!(
                "The sample request got the redirect {payment}, and may not have run. {later} Pass \
                 the final address in --pay, and credentials in --header."
            );
            self.findings.not_proven(check, detail);
        } else if search.was_denied {
            let is_missing = matches!(last.statement, Statement::NotDone);
            let mistake = is_missing.then_some(Mistake::PaymentNotFound);
            self.findings.fail(check, mistake, format!("{denied} {later}"));
        } else {
            let advice = "Check your service's log, or try a longer --wait.";
            self.findings.not_proven(check, format!("A request got {payment}. {later} {advice}"));
        }
        Err(Stop(NOT_FOUND))
    }

    fn check_response(&mut self, result: &Result<DoneResult, InvalidResult>, payment: &Payment) {
        let checked = match result {
            Ok(done) => check_done(done).map(|()| done),
            Err(invalid) => Err(invalid.why.clone()),
        };

        let check = Check::Response;
        match checked {
            Err(why) => {
                let detail =
                    format!("Latchkey would leave the key to a person. {}", printable(&why));
                self.findings.fail(check, None, detail);
            }
            Ok(DoneResult { status, .. }) if !kind_of(result).may_be_receipt() => {
                let detail = format!(
                    "A request got {payment}, but its `done` has the status {status}. The client \
                     would send it again with a new key. Answer with the request's own response."
                );
                self.findings.fail(check, None, detail);
            }
            Ok(DoneResult { content: None, .. }) => {
                let note = "It has no headers and no body, so retries get 409 \
                            `idempotency-replay-unavailable`.";
                self.findings.pass(check, note.to_owned());
            }
            Ok(DoneResult { status, .. }) if Some(*status) != payment.status => {
                let note =
                    format!("Retries get the status {status}, although the request got {payment}.");
                self.findings.pass(check, note);
            }
            Ok(DoneResult { content: Some(content), .. }) if !payment.has_body(&content.body) => {
                let note = "Its body differs from the request's response. Check that it describes \
                            the same result.";
                self.findings.pass(check, note.to_owned());
            }
            Ok(_) => self.findings.pass(check, String::new()),
        }
    }

    /// Sends a closed attempt, and then one below a closed fence. Only both results together show
    /// the mistake: a service that compares with `<` runs the first, and one with `==` the second.
    async fn ask_then_pay(&mut self) -> Result<(), Stop> {
        print_aside("Asking, and then sending that attempt\n");
        let attempt = SampleAttempt::first();
        let same = self.close_and_send(&[&attempt], &attempt).await?;
        self.report_closed(Check::ClosedAttempt, &same);

        print_aside("Asking, and then sending an earlier attempt\n");
        let attempt = SampleAttempt::first();
        let earlier = self.close_and_send(&[&attempt.next()], &attempt).await?;
        self.report_closed(Check::EarlierAttempt, &earlier);

        match (&same, &earlier) {
            (AfterClose::Ran(_), AfterClose::Ran(_)) => {
                self.findings.set_mistake(Check::ClosedAttempt, Mistake::NotClosed);
            }
            (AfterClose::Ran(_), AfterClose::Refused | AfterClose::RefusedUnclearly(_)) => {
                self.findings.set_mistake(Check::ClosedAttempt, Mistake::OnlyLowerFences);
            }
            (AfterClose::Refused | AfterClose::RefusedUnclearly(_), AfterClose::Ran(_)) => {
                self.findings.set_mistake(Check::EarlierAttempt, Mistake::OnlyEqualFence);
            }
            _ => {}
        }
        Ok(())
    }

    /// A question about an earlier attempt can arrive late, and must not lower the closed fence.
    async fn ask_late_then_pay(&mut self) -> Result<(), Stop> {
        if !self.findings.has_passed(Check::ClosedAttempt) {
            return Ok(());
        }

        print_aside("Asking out of order, and then sending the closed attempt\n");
        let earlier = SampleAttempt::first();
        let attempt = earlier.next();
        let closed = self.close_and_send(&[&attempt, &earlier], &attempt).await?;
        self.report_closed(Check::LateQuestion, &closed);
        if matches!(closed, AfterClose::Ran(_)) {
            self.findings.set_mistake(Check::LateQuestion, Mistake::FenceLowered);
        }
        Ok(())
    }

    fn report_closed(&mut self, check: Check, closed: &AfterClose) {
        match closed {
            AfterClose::Ran(detail) | AfterClose::Contradicted(detail) => {
                self.findings.fail(check, None, detail.clone());
            }
            AfterClose::Refused => self.findings.pass(check, String::new()),
            AfterClose::RefusedUnclearly(detail) | AfterClose::NotProven(detail) => {
                self.findings.not_proven(check, detail.clone());
            }
        }
    }

    /// Closes each of `asked` with a question, and then sends the payment `sent`. The first of
    /// `asked` has the highest fence.
    async fn close_and_send(
        &mut self,
        asked: &[&SampleAttempt],
        sent: &SampleAttempt,
    ) -> Result<AfterClose, Stop> {
        for attempt in asked {
            let reply = self.ask_until_final(attempt).await;
            if !matches!(reply.statement, Statement::NotDone) {
                return Ok(AfterClose::NotProven(format!(
                    "The question about a new key got {reply}."
                )));
            }
        }

        let payment = self.service.pay(sent).await;
        self.examine_closed(asked.first().unwrap_or(&sent), &payment).await
    }

    /// Finds out whether `payment` has had an effect, although the question about `asked` got
    /// `not_done`.
    async fn examine_closed(
        &mut self,
        asked: &SampleAttempt,
        payment: &Payment,
    ) -> Result<AfterClose, Stop> {
        let got = format!("The question got `not_done`, and the attempt got {payment}.");
        let ran = format!(
            "{got} The service then said `done`. With a retry, the request would have run twice."
        );
        if payment.effect == Effect::Paid {
            let search = self.ask_until_done(&asked.next()).await;
            if matches!(search.last.statement, Statement::Done(_)) {
                return Ok(AfterClose::Ran(ran));
            }
            return Ok(AfterClose::Contradicted(format!(
                "{got} The service does not say `done` about it. Either it has done the work and \
                 lost the key, or it refuses with the status of a success. {HOW_TO_REFUSE}{}",
                self.placeholder_advice()
            )));
        }

        let reply = self.ask_until_final(asked).await;
        match &reply.statement {
            Statement::Done(result) if kind_of(result).may_be_receipt() => {
                self.service.note_effect(payment, Effect::Paid);
                return Ok(AfterClose::Ran(ran));
            }
            Statement::Done(_) | Statement::NotDone => {}
            Statement::StillWorking | Statement::NoAnswer => {
                return Ok(AfterClose::NotProven(format!("{got} The next question got {reply}.")));
            }
        }

        if !self.retry(&asked.next()).await? {
            let detail = format!("{got} But the next attempt did not succeed either.");
            return Ok(AfterClose::NotProven(detail));
        }
        if payment.effect == Effect::Refused {
            return Ok(AfterClose::Refused);
        }
        let why = "A proxy, a rate limit or a crash can cause that too.";
        Ok(AfterClose::RefusedUnclearly(format!("{got} {why} {HOW_TO_REFUSE}")))
    }

    /// Sends the attempt after a closed one. Returns whether it has paid.
    async fn retry(&mut self, attempt: &SampleAttempt) -> Result<bool, Stop> {
        let check = Check::NextAttempt;
        let payment = self.service.pay(attempt).await;
        let got = format!("An attempt with a higher fence got {payment}.");

        match payment.effect {
            Effect::Paid => {
                self.findings.pass(check, String::new());
                self.ask_after_success(attempt, &payment).await?;
                return Ok(true);
            }
            Effect::Unclear | Effect::NotSent => {
                self.findings.not_proven(check, format!("{got} Check your service's log."));
                return Ok(false);
            }
            Effect::Refused => {}
        }

        // Either the key is closed for good, or the service no longer takes the sample at all.
        let other = self.service.pay(&SampleAttempt::first()).await;
        if other.effect == Effect::Paid {
            let detail = format!("{got} With a new key, the sample request got {other}.");
            self.findings.fail(check, Some(Mistake::ClosedForGood), detail);
            return Err(Stop("a refusal proves nothing while the next attempt is refused too"));
        }

        let advice = self.placeholder_advice();
        let detail = format!("{got} With a new key, the sample request now gets {other}.{advice}");
        self.findings.not_proven(check, detail);
        Err(Stop("the service has stopped accepting the sample request"))
    }

    fn placeholder_advice(&self) -> &'static str {
        if self.service.sample.has_placeholder() {
            ""
        } else {
            " If your service accepts the same content only once, put {{number}} into a field that \
             must be unique."
        }
    }

    /// The questions are spread over the time that a payment takes.
    async fn pay_and_ask_at_once(&mut self, races: u32) -> Result<(), Stop> {
        let mut safe = 0;
        for race in 0..races {
            print_aside(&format!("Sending and asking at once, {} of {races}\n", race + 1));
            match self.race(self.shortest_payment / races * race).await? {
                Race::Safe => safe += 1,
                Race::Missed => {}
                Race::Ended => return Ok(()),
            }
        }
        let detail = format!(
            "{safe} of {races} questions were sent during their request, and got an answer."
        );
        if safe == 0 {
            self.findings.not_proven(Check::Race, detail);
        } else {
            self.findings.pass(Check::Race, detail);
        }
        Ok(())
    }

    async fn race(&mut self, delay: Duration) -> Result<Race, Stop> {
        let attempt = SampleAttempt::first();
        let (payment, statement) = self.ask_during_payment(&attempt, delay).await;

        if matches!(statement, Statement::NotDone) {
            let closed = self.examine_closed(&attempt, &payment).await?;
            return Ok(self.judge_race(closed));
        }

        if payment.effect != Effect::Paid {
            if matches!(&statement, Statement::Done(result) if kind_of(result).may_be_receipt()) {
                self.service.note_effect(&payment, Effect::Paid);
            }
            let detail = format!("A request got {payment}, although no answer was `not_done`.");
            self.findings.not_proven(Check::Race, detail);
            return Ok(Race::Ended);
        }

        if let Statement::Done(result) = &statement {
            self.check_response(result, &payment);
        }
        self.ask_after_success(&attempt, &payment).await?;
        Ok(if matches!(statement, Statement::NoAnswer) { Race::Missed } else { Race::Safe })
    }

    /// Pays, and asks after `delay`. If the payment has ended by then, no question is sent, which
    /// counts as `NoAnswer`.
    async fn ask_during_payment(
        &self,
        attempt: &SampleAttempt,
        delay: Duration,
    ) -> (Payment, Statement) {
        let mut paying = std::pin::pin!(self.service.pay(attempt));
        if !delay.is_zero()
            && let Ok(payment) = timeout(delay, &mut paying).await
        {
            return (payment, Statement::NoAnswer);
        }

        let (payment, reply) = tokio::join!(paying, self.service.ask(attempt, Signature::Right));
        (payment, reply.statement)
    }

    fn judge_race(&mut self, closed: AfterClose) -> Race {
        // Each of these failures loses this race too, so the race names no second mistake.
        let causes = [Check::AfterSuccess, Check::ClosedAttempt];
        let is_explained = causes.into_iter().any(|check| self.findings.has_failed(check));
        match closed {
            AfterClose::Refused => return Race::Safe,
            AfterClose::Ran(detail) if is_explained => {
                let detail = format!("{detail} Mend the failure above first.");
                self.findings.fail(Check::Race, None, detail);
            }
            AfterClose::Ran(detail) => {
                self.findings.fail(Check::Race, Some(Mistake::RunningPaymentNotStopped), detail);
            }
            AfterClose::Contradicted(_)
            | AfterClose::RefusedUnclearly(_)
            | AfterClose::NotProven(_) => {
                self.report_closed(Check::Race, &closed);
            }
        }
        Race::Ended
    }

    /// Asks until the answer is `done` or `not_done`.
    async fn ask_until_final(&self, attempt: &SampleAttempt) -> Reply {
        let mut waiting = Waiting::new(self.wait);
        loop {
            let reply = self.service.ask(attempt, Signature::Right).await;
            let is_final = matches!(reply.statement, Statement::Done(_) | Statement::NotDone);
            if is_final || !waiting.pause(&reply).await {
                return reply;
            }
        }
    }

    /// Asks until the answer is `done`.
    async fn ask_until_done(&self, attempt: &SampleAttempt) -> Search {
        let mut waiting = Waiting::new(self.wait);
        let mut asked = attempt.clone();
        let mut was_denied = false;
        let mut last = self.service.ask(&asked, Signature::Right).await;
        let is_prompt = !matches!(last.statement, Statement::NoAnswer);

        loop {
            if matches!(last.statement, Statement::NotDone) {
                was_denied = true;
                // A service may repeat its answer about a closed attempt without another look.
                asked = asked.next();
            }
            if matches!(last.statement, Statement::Done(_)) || !waiting.pause(&last).await {
                return Search { last, was_denied, is_prompt, took: waiting.started.elapsed() };
            }
            last = self.service.ask(&asked, Signature::Right).await;
        }
    }
}

/// The pauses between the questions about one key.
struct Waiting {
    started: Instant,
    limit: Duration,
    has_paused: bool,
}

impl Waiting {
    fn new(limit: Duration) -> Self {
        Self { started: Instant::now(), limit, has_paused: false }
    }

    /// Returns `false` at once if the time is over.
    async fn pause(&mut self, reply: &Reply) -> bool {
        if self.started.elapsed() >= self.limit {
            return false;
        }

        if !self.has_paused {
            self.has_paused = true;
            let seconds = self.limit.as_secs();
            print_aside(&format!(
                "  The question got {reply}. Asking again for up to {seconds} s\n"
            ));
        }
        sleep(PAUSE).await;
        true
    }
}
