//! Judges the status by what honest clients have got, whatever the fault was.
//!
//! * If a rule's or a client's payments have stopped succeeding or being guarded for two minutes and 20 requests, the
//!   status has a finding for that rule, whatever other finding it has.
//! * The same holds if a part of them fails, after two minutes and 30 failures. Where gateways see the same as with
//!   a scanner or a new job, and for the service's own 4xx, a note is enough. Declines count only if nobody succeeds.
//! * While all of them succeed, nobody must act. A bot that has the customers' name may cause a finding, but no page.

use std::collections::BTreeMap;
use std::ops::Range;

use fastrand::Rng;
use latchkey_api::overview::status::{Finding, FindingKind, Status};
use serde_json::{Value, json};

use super::day::{Clients, Day, Fault, Noise, arrivals, payment};
use super::{Request, Site};
use crate::store_link::Condition;

/// The name under which the ledger has all payments of the rule.
const ALL: &str = "the rule";

/// The only client of the rule for refunds.
const OFFICE: &str = "office";

/// The payments since the last one that was guarded and has succeeded.
struct Streak {
    since_s: u64,
    requests: u64,
    are_declines: bool,
}

struct Run {
    day: Day,
    site: Site,
    random: Rng,
    /// The gateways to which the load balancer sends requests.
    serving: [usize; 2],
    requests: u64,
    /// The honest payments without a response: their gateways and streams, and their clients.
    open: Vec<((usize, u32), String)>,
    streaks: BTreeMap<String, Streak>,
    has_harmed: bool,
    /// The different payments that a fault of clients or of the service has hit.
    broken: u64,
    /// How often the status had to be clear, and how often it must not be.
    demands: [u64; 2],
}

impl Run {
    async fn play(seed: u64) -> Result<[u64; 2], String> {
        let mut random = Rng::with_seed(seed);
        let (day, site, (open, streaks)) =
            (Day::draw(&mut random), Site::open().await, Default::default());
        let mut run = Self {
            day,
            site,
            random,
            serving: [0, 1],
            requests: 0,
            open,
            streaks,
            has_harmed: false,
            broken: 0,
            demands: [0; 2],
        };
        for _ in run.serving {
            run.site.start_gateway(run.day.rules("/payments", 0)).await;
        }
        for now_s in 0..run.day.end_s {
            run.change_fleet(now_s).await;
            run.send_requests(now_s).await;
            run.site.pass(1).await;
            for (stream, client) in std::mem::take(&mut run.open) {
                match run.site.statuses.remove(&stream) {
                    Some(_) if run.site.passed.contains(&stream) && !run.day.observes => {
                        run.note(&client, 0, now_s)
                    }
                    Some(status) => run.note(&client, status, now_s),
                    None => run.open.push((stream, client)),
                }
            }
            if now_s % (run.day.end_s / 40) == 0 {
                let judged = run.judge(now_s).await;
                judged.map_err(|why| {
                    format!("Seed {seed}, after {now_s} s: {why}\n  {:?}", run.day)
                })?;
            }
        }
        Ok(run.demands)
    }

    async fn replace_gateway(&mut self, place: usize, path: &str, version: u64) {
        self.site.stopped.insert(self.serving[place]);
        self.serving[place] = self.site.start_gateway(self.day.rules(path, version)).await;
    }

    async fn change_fleet(&mut self, now_s: u64) {
        for place in 0..2 {
            if self.day.rollout_at_s.is_some_and(|at_s| now_s == at_s + 20 * place as u64) {
                self.replace_gateway(place, "/payments", 1).await;
            }
        }
        match self.day.fault.filter(|_| now_s == self.day.turn_at_s) {
            Some(Fault::Rule) => {
                for place in 0..2 {
                    self.replace_gateway(place, "/payment/", 2).await;
                }
            }
            Some(Fault::Gateway) => self.site.stopped.extend([self.serving[0]]),
            Some(Fault::Link) => self.site.cut_off.extend([self.serving[0]]),
            Some(Fault::Server) => self.site.is_cut_off = true,
            Some(Fault::StoreIsFull) => self.site.server.link.fail_now(Condition::Full),
            Some(Fault::StoreIsAway) => self.site.server.link.fail_now(Condition::WithoutStore),
            Some(Fault::Header(..) | Fault::Operation) | None => {}
        }
    }

    /// Only the requests of a rule for sessions keep their cookie.
    async fn send(&mut self, gateway: usize, request: Request) -> u32 {
        let has_sessions = self.day.clients == Clients::Sessions;
        self.site
            .send(gateway, if has_sessions { request } else { request.with("cookie", "") })
            .await
    }

    fn next_number(&mut self) -> u64 {
        self.requests += 1;
        self.requests
    }

    async fn send_requests(&mut self, now_s: u64) {
        if now_s < self.day.turn_at_s || self.day.fault.is_some() {
            for _ in 0..arrivals(&mut self.random, self.day.per_s) {
                self.pay(now_s).await;
            }
            for _ in 0..arrivals(&mut self.random, self.day.refunds_per_s) {
                let fault = self.day.refunds_fail.filter(|(from_s, _)| now_s >= *from_s);
                if let Some((_, status)) = fault {
                    self.note(OFFICE, status.parse().unwrap(), now_s);
                }
                let refund = payment(self.next_number(), OFFICE)
                    .with("x-answer", fault.map_or("", |(_, status)| status))
                    .with(":path", "/refunds")
                    .with("cookie", "");
                self.send(self.serving[1], refund).await;
            }
        }
        for (noise, _, per_s) in
            self.day.noise.clone().into_iter().filter(|(_, start_s, _)| now_s >= *start_s)
        {
            for _ in 0..arrivals(&mut self.random, per_s) {
                let request = noise.request(self.next_number());
                self.send(self.serving[1], request).await;
            }
        }
    }

    async fn pay(&mut self, now_s: u64) {
        let number = self.next_number();
        let client = match self.day.clients {
            Clients::Merchants(count) => format!("merchant-{}", self.random.u64(..count)),
            Clients::Customers | Clients::Sessions => format!("customer-{number}"),
        };
        let is_spared = self.day.is_one_client && client != "merchant-0";
        let gateway = self.serving
            [if self.day.is_one_client { is_spared.into() } else { self.random.usize(..2) }];
        if self.site.stopped.contains(&gateway) {
            return self.note(&client, 502, now_s);
        }
        let fault = self.day.fault.filter(|_| now_s >= self.day.turn_at_s && !is_spared);
        let fault = fault.filter(|_| self.random.f64() < self.day.broken_share);
        self.broken += u64::from(fault.is_some());
        let request = || match fault {
            Some(Fault::Header(name, value)) => payment(number, &client).with(name, value),
            Some(Fault::Operation) => payment(number, &client).with_body(&json!({"op": "charge"})),
            Some(_) | None => payment(number, &client),
        };
        // A bad card before the good one, or a second click. An observing rule would let that click pay again.
        let extra = self.random.u8(..10);
        if extra == 0 && fault.is_none() {
            let bad_card = payment(self.next_number(), &client).with("x-answer", "402");
            self.send(gateway, bad_card).await;
        }
        for _ in 0..if extra == 1 && !self.day.observes { 2 } else { 1 } {
            let stream = self.send(gateway, request()).await;
            self.open.push(((gateway, stream), client.clone()));
        }
    }

    fn note(&mut self, client: &str, status: u16, now_s: u64) {
        for name in [ALL, client].into_iter().filter(|name| client != OFFICE || *name == OFFICE) {
            if status == 201 {
                self.streaks.remove(name);
                continue;
            }
            let streak = self.streaks.entry(name.to_owned()).or_insert(Streak {
                since_s: now_s,
                requests: 0,
                are_declines: true,
            });
            streak.requests += 1;
            streak.are_declines &= status == 402;
            self.has_harmed = true;
        }
    }

    async fn judge(&mut self, now_s: u64) -> Result<(), String> {
        let status: Value = self.site.get("/status").await;
        if self.site.server.link.condition() == Condition::WithoutStore {
            let says_why = status["detail"]
                .as_str()
                .is_some_and(|detail| detail.contains("new requests fail"));
            return if status["status"] == 503 && says_why {
                Ok(())
            } else {
                Err(format!("the store is away, but: {status}"))
            };
        }
        let Status { findings, notes, .. } = serde_json::from_value(status).unwrap();
        if !self.has_harmed && (now_s < self.day.turn_at_s || self.day.fault.is_none()) {
            self.demands[0] += 1;
            let alarm = findings.iter().find(|finding| !self.looks_harmful(finding, now_s));
            return alarm
                .map_or(Ok(()), |finding| Err(format!("all payments succeed, but: {finding:?}")));
        }
        // Stuck keys and stored errors follow from some faults, and do not say that payments fail now.
        let tells = |lines: &[Finding], rule: &str| {
            lines.iter().any(|line| {
                !matches!(line.kind, FindingKind::StuckKeys | FindingKind::StoredErrors)
                    && (line.rule == rule
                        || line.rule.is_empty()
                            && (!line.remedy.is_empty() || line.kind == FindingKind::Unguarded))
            })
        };
        let texts: Vec<_> = findings.iter().chain(&notes).map(|line| &line.text).collect();
        let has_lost_gateway = matches!(self.day.fault, Some(Fault::Gateway | Fault::Link));
        if has_lost_gateway
            && (120..15 * 60).contains(&now_s.saturating_sub(self.day.turn_at_s))
            && !findings.iter().chain(&notes).any(|line| line.kind == FindingKind::Gateways)
        {
            return Err(format!("a gateway is lost, but: {texts:?}"));
        }
        let is_partial =
            self.day.broken_share < 1.0 && self.day.fault != Some(Fault::Header("x-answer", "402"));
        if is_partial && self.broken >= 30 && now_s >= self.day.turn_at_s + 120 {
            self.demands[1] += 1;
            let is_sure = match self.day.fault {
                // Under an observing rule, a request without a response counts like a 4xx.
                Some(Fault::Header("x-answer", "refused" | "reset")) => !self.day.observes,
                Some(Fault::Header("x-answer", status)) => status.starts_with('5'),
                fault => matches!(fault, Some(Fault::Header("idempotency-key", _))),
            };
            if !tells(&findings, "payments") && (is_sure || !tells(&notes, "payments")) {
                return Err(format!("{} payments are broken, but: {texts:?}", self.broken));
            }
        }
        for (name, streak) in self
            .streaks
            .iter()
            .filter(|(_, streak)| streak.requests >= 20 && now_s >= streak.since_s + 120)
        {
            self.demands[1] += 1;
            let must_act = tells(&findings, if name == OFFICE { "refunds" } else { "payments" });
            let has_note = |kind| notes.iter().any(|note| note.kind == kind);
            let is_one_customer =
                name != ALL && streak.are_declines && has_note(FindingKind::Errors);
            // Gateways do not sign off. The last sign of life can be 15 s older than the fault.
            let counts_as_removed = has_lost_gateway && now_s + 20 >= self.day.turn_at_s + 15 * 60;
            if !must_act && !is_one_customer && !counts_as_removed {
                return Err(format!(
                    "{} payments of {name} have not succeeded since {} s, but: {texts:?}",
                    streak.requests, streak.since_s
                ));
            }
        }
        Ok(())
    }

    /// Whether gateways have seen the same as on a day with a fault.
    fn looks_harmful(&self, finding: &Finding, now_s: u64) -> bool {
        let kind = finding.kind;
        let Day { turn_at_s, per_s, clients, .. } = self.day;
        let looks_harmful = |&(noise, start_s, own_per_s): &(Noise, u64, f64)| {
            let begins_as_payments_end = start_s.abs_diff(turn_at_s) as f64
                <= (20.0 / per_s + 20.0).max(10.0 / own_per_s).max(30.0);
            match noise {
                // Without names, a bot at night is a customer in the morning.
                Noise::Bot(_) => {
                    kind != FindingKind::Unguarded
                        && (begins_as_payments_end
                            || clients == Clients::Sessions && start_s > turn_at_s)
                }
                Noise::Scanner => begins_as_payments_end,
                Noise::PathScanner => kind == FindingKind::Unguarded && begins_as_payments_end,
                Noise::CheckoutPage | Noise::Job => false,
            }
        };
        let has_bot = self
            .day
            .noise
            .iter()
            .any(|(noise, start_s, _)| matches!(noise, Noise::Bot(_)) && now_s >= *start_s);
        if clients == Clients::Sessions && has_bot && !finding.is_urgent {
            return true;
        }
        now_s > turn_at_s && self.day.noise.iter().any(looks_harmful)
    }
}

pub(crate) async fn check_days(seeds: Range<u64>) {
    let (mut failures, mut demands) = (Vec::new(), [0; 2]);
    for seed in seeds.clone() {
        match Run::play(seed).await {
            Ok([clear, not_clear]) => demands = [demands[0] + clear, demands[1] + not_clear],
            Err(why) => failures.push(why),
        }
    }
    let repeat = "LATCHKEY_SEEDS=SEED cargo test -p latchkey-simulation honest_clients";
    assert!(failures.is_empty(), "{}\nTo repeat one: {repeat}", failures.join("\n"));
    assert!(seeds.count() < 4 || !demands.contains(&0), "these days prove nothing: {demands:?}");
}

#[tokio::test(start_paused = true)]
async fn the_status_follows_what_honest_clients_get() {
    check_days(crate::chosen_seeds().unwrap_or(0..4)).await;
}
