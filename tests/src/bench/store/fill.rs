//! Keys, as a gateway makes them.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing,
};
use latchkey_core::record::{ExecutionId, FinalKind, OnAmbiguous, Subject, Terms};
use latchkey_core::seal::Sealed;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{
    Message as _, OperationResult, decode_result, encode_operation, state_v1,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::client::Request;

/// Operations in a batch while the store is filled, and batches at once.
const FILL_BATCH: u64 = 200;
const FILL_AT_ONCE: u64 = 4;

/// Claims in a batch that are left open.
const OPEN_BATCH: u64 = 1_000;

/// Operations in a batch of the load, and batches at once: a busy gateway of a few workers.
const LOAD_BATCH: u64 = 16;
const LOAD_AT_ONCE: u64 = 8;

/// How often to retry a batch that timed out, and the pause before each retry.
const AGAIN_MAX: u32 = 20;
const AGAIN_AFTER: Duration = Duration::from_millis(250);

/// An hour in µs, so that open keys stay in progress.
const LEASE_US: u64 = 3_600_000_000;

/// Creates new keys.
pub struct Filler {
    server: SocketAddr,
    next: u64,
}

// === impl Filler ===

impl Filler {
    /// Creates keys at this server.
    #[must_use]
    pub const fn new(server: SocketAddr) -> Self {
        Self { server, next: 0 }
    }

    /// The namespace, client and key of an existing record.
    pub(super) fn name_of_one(&self) -> Value {
        let Subject { namespace, client, key, .. } = subject(self.next.saturating_sub(1));
        json!({ "namespace": namespace, "client": client, "text": key })
    }

    fn take(&mut self, count: u64) -> std::ops::Range<u64> {
        let from = self.next;
        self.next += count;
        from..self.next
    }

    /// Claims keys, and leaves them open.
    ///
    /// # Errors
    /// When a claim does not succeed as for a new key.
    pub async fn leave_open(&mut self, count: u64) -> anyhow::Result<()> {
        let mut left = count;
        while left > 0 {
            let keys = left.min(OPEN_BATCH);
            claim(self.server, self.take(keys)).await?;
            left -= keys;
        }
        Ok(())
    }

    /// Claims keys, and fails them with a 500. That has ended them, so an operator can release them at once.
    ///
    /// # Errors
    /// When an operation does not succeed as for a new key.
    pub async fn leave_stuck(&mut self, count: u64) -> anyhow::Result<()> {
        self.fail(count, FailKind::Ambiguous, Some(500)).await
    }

    /// Claims keys, and lets the upstream reject them, so that they wait for a retry.
    pub(in crate::bench) async fn leave_waiting(&mut self, count: u64) -> anyhow::Result<()> {
        self.fail(count, FailKind::NotDone, Some(429)).await
    }

    async fn fail(
        &mut self,
        count: u64,
        kind: FailKind,
        status: Option<u16>,
    ) -> anyhow::Result<()> {
        let mut left = count;
        while left > 0 {
            let keys = left.min(OPEN_BATCH);
            let tickets = claim(self.server, self.take(keys)).await?;
            let fail = |(number, ticket): (u64, Ticket)| {
                let fail = Fail {
                    execution: ticket.execution,
                    fence: Some(ticket.fence),
                    fingerprint: Some(ticket.candidate.fingerprint),
                    kind,
                    status,
                    retry_after: Duration::ZERO,
                    subject: ticket.subject,
                    timing: Timing::InTime,
                };
                operation(number, FilterEvent::Fail(fail))
            };
            send(self.server, tickets.into_iter().map(fail).collect()).await?;
            left -= keys;
        }
        Ok(())
    }

    /// Claims and completes keys.
    pub(in crate::bench) async fn complete(&mut self, count: u64) -> anyhow::Result<()> {
        let mut left = count;
        let mut batches = JoinSet::new();
        while left > 0 || !batches.is_empty() {
            while left > 0 && (batches.len() as u64) < FILL_AT_ONCE {
                let keys = self.take(left.min(FILL_BATCH));
                left -= keys.end - keys.start;
                batches.spawn(claim_and_complete(self.server, keys));
            }
            if let Some(done) = batches.join_next().await {
                done??;
            }
        }
        Ok(())
    }

    /// How long single claims with their completions take, one after the other until `end`.
    pub(in crate::bench) async fn times(&mut self, end: Instant) -> anyhow::Result<Vec<Duration>> {
        let mut times = Vec::new();
        while Instant::now() < end {
            let started = Instant::now();
            claim_and_complete(self.server, self.take(1)).await?;
            times.push(started.elapsed());
        }
        Ok(times)
    }

    /// Claims and completes at `server` until `end`, and says how many.
    pub(super) async fn load(&mut self, server: SocketAddr, end: Instant) -> anyhow::Result<u64> {
        let mut batches = JoinSet::new();
        let mut keys = 0;
        loop {
            let goes_on = Instant::now() < end;
            while goes_on && (batches.len() as u64) < LOAD_AT_ONCE {
                batches.spawn(claim_and_complete(server, self.take(LOAD_BATCH)));
                keys += LOAD_BATCH;
            }
            let Some(done) = batches.join_next().await else { return Ok(keys) };
            done??;
        }
    }
}

async fn claim_and_complete(server: SocketAddr, keys: std::ops::Range<u64>) -> anyhow::Result<()> {
    let tickets = claim(server, keys).await?;
    let complete = |(number, ticket): (u64, Ticket)| {
        operation(number, FilterEvent::Complete { ticket, outcome: outcome(number) })
    };
    let settled = send(server, tickets.into_iter().map(complete).collect()).await?;
    ensure!(settled.iter().all(|reply| *reply == Reply::Reported), "not all are completed");
    Ok(())
}

async fn claim(
    server: SocketAddr,
    keys: std::ops::Range<u64>,
) -> anyhow::Result<Vec<(u64, Ticket)>> {
    let claims: Vec<_> = keys.map(|number| (number, claim_of(number))).collect();
    let operations =
        claims.iter().map(|(number, claim)| operation(*number, FilterEvent::Claim(claim.clone())));
    let replies = send(server, operations.collect()).await?;
    let ticket = |((number, claim), reply): ((u64, Claim), Reply)| {
        let Reply::Claimed(claimed) = reply else { anyhow::bail!("a claim got {reply:?}") };
        Ok((number, claim.ticket(claimed)))
    };
    claims.into_iter().zip(replies).map(ticket).collect()
}

async fn send(server: SocketAddr, operations: Vec<Operation>) -> anyhow::Result<Vec<Reply>> {
    let request = Request::post("/state/v2/batch")
        .header("content-type", "application/x-protobuf")
        .bytes(encode(operations)?);
    let mut response = request.send(server).await?;
    // As gateways do: the result is unknown, and sending it again is safe.
    for _ in 0..AGAIN_MAX {
        if response.status != 503 {
            break;
        }
        tokio::time::sleep(AGAIN_AFTER).await;
        response = request.send(server).await?;
    }
    ensure!(response.status == 200, "a batch got {response}: {:?}", response.body);
    decode(&response.body)
}

/// The body of a batch.
pub(in crate::bench) fn encode(operations: Vec<Operation>) -> anyhow::Result<Vec<u8>> {
    let encode = |operation| encode_operation(operation).context("what filters do not do");
    let operations = operations.into_iter().map(encode).collect::<anyhow::Result<_>>()?;
    Ok(state_v1::BatchRequest { gateway: None, operations }.encode_to_vec())
}

/// The body of its response.
pub(in crate::bench) fn decode(body: &[u8]) -> anyhow::Result<Vec<Reply>> {
    let reply = state_v1::BatchReply::decode(body)?;
    let decode = |result| match decode_result(result) {
        Ok(OperationResult::Reply(reply)) => Ok(reply),
        other => anyhow::bail!("an operation got {other:?}"),
    };
    reply.results.into_iter().map(decode).collect()
}

pub(in crate::bench) fn operation(number: u64, event: FilterEvent) -> Operation {
    let event = Event::Filter { void_after: StoreTime(u64::MAX >> 1), event };
    Operation { identity: Identity::of(&subject(number)), event }
}

fn subject(number: u64) -> Subject {
    Subject {
        namespace: "bench".to_owned(),
        rule: "payments".to_owned(),
        client: format!("client-{}", number % 50),
        key: format!("{number:036}"),
        ..Subject::default()
    }
}

pub(in crate::bench) fn claim_of(number: u64) -> Claim {
    let mut execution = [0; 16];
    execution[..8].copy_from_slice(&number.to_be_bytes());
    let fingerprint = Fingerprint { version: 1, secret: "1".to_owned(), digest: [7; 32] };
    Claim {
        execution: ExecutionId(execution),
        candidates: vec![Candidate {
            fingerprint,
            upstream_key: format!("{number:036}"),
            recipe: 0,
            parts: PartDigests::default(),
        }],
        terms: Terms {
            on_ambiguous: OnAmbiguous::Hold,
            attempts_max: 5,
            lease: Duration::from_micros(LEASE_US),
            ttl: Duration::from_hours(24),
            held_ttl: Duration::from_hours(24),
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        },
        subject: subject(number),
        gateway: "bench".to_owned(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: vec![[1; 32]],
        is_brief: false,
        previous: Vec::new(),
    }
}

/// As long as that of a payment.
pub(in crate::bench) fn outcome(number: u64) -> Sealed {
    let text = number.to_be_bytes().repeat(10);
    Sealed {
        status: 201,
        kind: FinalKind::of(201, None),
        version: 1,
        secret: "1".to_owned(),
        salt: [0; 16],
        text,
        ..Sealed::default()
    }
}
