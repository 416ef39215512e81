//! An order, and the runs of a client that pay it.

use std::cell::OnceCell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, bail, ensure};
use latchkey_tests::client::Response;
use latchkey_tests::stage::Stage;
use latchkey_tests::wait::{DEADLINE, until, within};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::network::{Attempt, listen};
use super::programs::{Client, Limit, Program};

/// A hundred programs that start at once would starve the gateway.
static STARTING: Semaphore = Semaphore::const_new(3);

/// What a client says about its order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Verdict {
    Paid,
    NotPaid,
    Pending,
    /// Another request has completed the order.
    Completed,
    Unknown,
}

pub(super) struct Order<'a> {
    pub(super) client: &'a Client,
    /// Also its reference in the service.
    pub(super) name: String,
    gateway: SocketAddr,
    /// All attempts of all runs must have this one.
    key: OnceCell<String>,
}

/// One start of the client.
pub(super) struct Run<'a> {
    order: &'a Order<'a>,
    program: Program,
    attempts: UnboundedReceiver<Attempt>,
    /// An attempt that arrived, and that the test has not taken yet.
    first: Option<Attempt>,
    /// The end of the last `Retry-After`.
    not_before: SystemTime,
    limit: Limit,
    starting: Option<SemaphorePermit<'static>>,
}

// === impl Order ===

impl<'a> Order<'a> {
    pub(super) fn new(client: &'a Client, case: &str, gateway: SocketAddr) -> Self {
        Self { client, name: format!("{}-{case}", client.name), gateway, key: OnceCell::new() }
    }

    pub(super) async fn check(self, case: impl AsyncFnOnce(&Self) -> Result<()>) -> Result<()> {
        Box::pin(case(&self)).await.with_context(|| self.name.clone())
    }

    pub(super) fn file(&self) -> PathBuf {
        self.client.orders.path().join(&self.name)
    }

    /// Starts the client, and returns at once.
    pub(super) async fn launch(&self, limit: Limit) -> Result<Run<'_>> {
        let starting = Some(STARTING.acquire().await?);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}/", listener.local_addr()?);
        let (sender, attempts) = unbounded_channel();
        tokio::spawn(listen(listener, limit.form(&url, &self.name), sender));
        let program = self.client.start(&url, &self.name, &self.file(), limit).await?;
        let not_before = SystemTime::UNIX_EPOCH;
        Ok(Run { order: self, program, attempts, first: None, not_before, limit, starting })
    }

    /// Starts the client, and waits for its first attempt or its end.
    pub(super) async fn start(&self, limit: Limit) -> Result<Run<'_>> {
        let mut run = self.launch(limit).await?;
        run.first = run.next().await?;
        run.starting = None;
        Ok(run)
    }

    pub(super) async fn executed(&self, stage: &Stage, times: usize) -> Result<()> {
        let executions = stage.executions(&self.name).await?.len();
        ensure!(executions == times, "the service executed {} {executions} times", self.name);
        Ok(())
    }

    fn check_key(&self, key: &str) -> Result<()> {
        let first = self.key.get_or_init(|| key.to_owned());
        ensure!(key == first, "{} has two keys: {first} and {key}", self.name);
        Ok(())
    }
}

// === impl Run ===

impl Run<'_> {
    /// The next attempt, or `None` if the client has ended.
    async fn next(&mut self) -> Result<Option<Attempt>> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let what = format!("the next attempt or the end of {}", self.order.name);
        let next = within(&what, async {
            tokio::select! {
                biased;
                attempt = self.attempts.recv() => Ok(attempt),
                ended = self.program.wait() => ended.map(|()| None),
            }
        });
        let Some(attempt) = next.await? else { return Ok(None) };
        self.order.check_key(&attempt.key)?;
        ensure!(attempt.arrived >= self.not_before, "{} retries too early", self.order.name);
        Ok(Some(attempt))
    }

    pub(super) async fn attempt(&mut self) -> Result<Attempt> {
        match self.next().await? {
            Some(attempt) => Ok(attempt),
            None => bail!("{} does not retry: {:?}", self.order.name, self.program.result().await?),
        }
    }

    async fn respond(&mut self, attempt: Attempt, answer: &Response) {
        // With a short timeout, the client may have left before the response.
        if let Some(after) = answer.header("retry-after").filter(|_| self.limit == Limit::None) {
            let seconds = answer.retry_after().map(|it| SystemTime::now() + it);
            self.not_before =
                httpdate::parse_http_date(after).ok().or(seconds).unwrap_or(self.not_before);
        }
        attempt.send(answer).await;
    }

    /// Passes attempts and responses on, until a response is `wanted`. The client does not get that one.
    async fn until(
        &mut self,
        path: &str,
        wanted: impl Fn(&Response) -> bool,
    ) -> Result<(Attempt, Response)> {
        let started = SystemTime::now();
        loop {
            let attempt = self.attempt().await?;
            let answer = attempt.to(path).send(self.order.gateway).await?;
            if wanted(&answer) {
                return Ok((attempt, answer));
            }
            ensure!(started.elapsed()? < 2 * DEADLINE, "{} still gets {answer}", self.order.name);
            self.respond(attempt, &answer).await;
        }
    }

    /// The first response that is not the gateway's request to retry. The client does not get it.
    pub(super) async fn answer(&mut self, path: &str) -> Result<(Attempt, Response)> {
        self.until(path, |it| it.problem().is_none() || it.json()["retryable"] == false).await
    }

    /// Passes attempts and responses on, until the client gets one that is `wanted`.
    pub(super) async fn gets(&mut self, path: &str, wanted: fn(&Response) -> bool) -> Result<()> {
        let (attempt, answer) = self.until(path, wanted).await?;
        self.respond(attempt, &answer).await;
        Ok(())
    }

    /// Passes attempts on, until the service runs one. That one gets no response.
    pub(super) async fn begins(&mut self, path: &str, stage: &Stage) -> Result<Attempt> {
        loop {
            let attempt = self.attempt().await?;
            let (request, gateway) = (attempt.to(path), self.order.gateway);
            let answer = tokio::spawn(async move { request.send(gateway).await });
            let begun = until("the service runs the payment", async || {
                tokio::time::sleep(Duration::from_millis(100)).await;
                Ok(stage.executions(&self.order.name).await?.pop())
            });
            tokio::select! {
                begun = begun => return begun.map(|_| attempt),
                answer = answer => self.respond(attempt, &answer??).await,
            }
        }
    }

    /// Passes everything on, until the client says that the order is paid.
    pub(super) async fn pays(mut self, path: &str) -> Result<()> {
        self.gets(path, |it| it.status == 201).await?;
        // On a busy machine, a short timeout can end that attempt too.
        while self.limit == Limit::Timeout {
            self.first = self.next().await?;
            if self.first.is_none() {
                break;
            }
            self.gets(path, |it| it.status == 201).await?;
        }
        self.ends(Verdict::Paid).await
    }

    /// Passes the first response on and no other, until the client ends.
    pub(super) async fn gives_up(mut self, path: &str) -> Result<()> {
        if let Some(attempt) = self.next().await? {
            let answer = attempt.to(path).send(self.order.gateway).await?;
            attempt.send(&answer).await;
        }
        let mut unanswered = Vec::new();
        while let Some(attempt) = self.next().await? {
            unanswered.push(attempt);
        }
        self.program.result().await.and_then(|(verdict, log)| {
            ensure!(verdict == Verdict::Unknown, "{} says {verdict:?}: {log}", self.order.name);
            Ok(())
        })
    }

    /// Checks that the client ends without another attempt, and what it says and logs.
    pub(super) async fn ends(mut self, expected: Verdict) -> Result<()> {
        let name = &self.order.name;
        ensure!(self.next().await?.is_none(), "{name} sends another attempt");
        let (verdict, log) = self.program.result().await?;
        ensure!(verdict == expected, "{name} says {verdict:?} and not {expected:?}: {log}");
        if let Some(key) = self.order.key.get().filter(|_| self.limit != Limit::FileSize) {
            ensure!(log.contains(&format!("Idempotency-Key: {key}")), "{name} logs no key: {log}");
        }
        Ok(())
    }

    pub(super) async fn logs_its_key(&mut self) -> Result<()> {
        self.order.check_key(&within("the key is logged", self.program.logged_key()).await?)
    }

    pub(super) async fn kill(mut self) -> Result<()> {
        self.program.kill().await
    }
}
