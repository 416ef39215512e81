//! Plays a browser's recording of a purchase through the filter. Each relevant request becomes a `Step`, with the facts
//! by which `latchkey check --requests` judges the rules.

mod labels;
mod misses;
mod repeats;

use std::collections::BTreeMap;

use latchkey_core::config::{Rule, plain_host};
use latchkey_plugin::responses::EXECUTED;
use serde::Serialize;
use tokio::runtime::{Builder, Runtime};

use self::labels::{Labels, Numbering};
pub(crate) use self::misses::Miss;
use crate::call::Call;
use crate::gateway::{Gateway, Handling, Rules, needs_stand_in};
use crate::har::{Exchange, HarError, Recording};
use crate::response_kind::ResponseKind;
use crate::secrets::printable;

/// The result of a request that no rule guards.
pub(crate) const UNGUARDED: &str = "unguarded";

/// A request that could change something, or that comes close to a rule.
#[derive(Default, Serialize)]
pub(crate) struct Step {
    /// Its place in the file, from 1.
    pub(crate) entry: usize,
    pub(crate) host: String,
    pub(crate) request: String,
    pub(crate) status: Option<u16>,
    pub(crate) rule: Option<String>,
    pub(crate) missed: Vec<Miss>,
    #[serde(flatten)]
    pub(crate) labels: Labels,
    /// The headline of its recorded response.
    pub(crate) meaning: Option<&'static str>,
    /// `executed`, `replayed`, an error's code, or [`UNGUARDED`].
    pub(crate) result: &'static str,
    pub(crate) double_click: Option<&'static str>,
    pub(crate) lost_response: Option<&'static str>,
    /// Whether it goes to another site than the guarded requests, such as to a provider or a tracker.
    pub(crate) is_other_site: bool,
    #[serde(skip)]
    pub(crate) facts: Facts,
}

/// What only the verdict reads.
#[derive(Default)]
pub(crate) struct Facts {
    stream: Option<u32>,
    pub(crate) identity: Option<String>,
    /// Why the gateway refuses the request before any claim.
    pub(crate) refusal: Option<String>,
    pub(crate) response: ResponseKind,
    pub(crate) mutation: Option<String>,

    /// How many values the session's cookie or header has had up to this request.
    pub(crate) sessions_so_far: usize,
    pub(crate) lacks_request_body: bool,
    /// Whether the rule would read the response's body, which the recording lacks.
    pub(crate) lacks_response_body: bool,
    pub(crate) has_stand_in: bool,
    pub(crate) is_status_assumed: bool,
    pub(crate) is_route_uncertain: bool,
}

#[derive(Default)]
pub(crate) struct Played {
    pub(crate) steps: Vec<Step>,
    pub(crate) has_credentials: bool,
    /// By rule.
    pub(crate) renewals: BTreeMap<String, Renewals>,
}

/// For each page and each other call that has got a session: whether its response replaces that session.
#[derive(Default)]
pub(crate) struct Renewals {
    of_pages: Vec<bool>,
    of_calls: Vec<bool>,
}

impl Renewals {
    /// Two calls are no proof, because they may be a sign-in and a payment.
    pub(crate) fn are_constant(&self) -> bool {
        let calls_prove_it = self.of_calls.len() > 2 && !self.of_calls.contains(&false);
        !self.of_pages.contains(&false) && (self.of_pages.len() > 1 || calls_prove_it)
    }
}

struct Player<'a> {
    rules: &'a Rules<'a>,
    runtime: &'a Runtime,
    gateway: Gateway<'a>,
    numbering: Numbering,
    first_host: String,
    last_began_us: u64,
    played: Played,
}

pub(crate) fn play(recording: &mut Recording, rules: &Rules<'_>) -> Result<Played, HarError> {
    let runtime = &Builder::new_current_thread().enable_time().build()?;
    let mut player = None;
    recording.each(|exchange| {
        let start = || Player {
            rules,
            runtime,
            gateway: Gateway::new(rules, runtime, exchange.began_us),
            numbering: Numbering::default(),
            first_host: exchange.host.clone(),
            last_began_us: 0,
            played: Played::default(),
        };
        player.get_or_insert_with(start).take(&exchange);
    })?;
    Ok(player.map(Player::finish).unwrap_or_default())
}

impl<'a> Player<'a> {
    fn take(&mut self, exchange: &Exchange) {
        self.played.has_credentials |= exchange.has_credentials();
        self.numbering.note_sessions(&self.rules.config, exchange);
        // Equal times come from a coarse clock, and do not show that two requests have overlapped.
        if std::mem::replace(&mut self.last_began_us, exchange.began_us) == exchange.began_us {
            self.gateway.finish();
        }
        self.gateway.wait_until(exchange.began_us);

        // Nobody knows what the service did with a cancelled request, so it must not decide about later ones.
        let stream = exchange.status.map(|_| self.gateway.send(exchange));
        let handling = match stream {
            Some(stream) => self.gateway.handling(stream),
            None => repeats::lost_response(self.empty_gateway(exchange), exchange).first,
        };
        let is_near = handling.rule.is_some() || !handling.misses.is_empty();
        let call = (handling.rule.is_some() || !exchange.is_asset()).then(|| Call::of(exchange));
        if let Some(call) = &call
            && (exchange.is_page() || call.could_pay)
        {
            self.note_renewals(call, exchange.is_page());
        }
        match call.filter(|call| is_near || call.could_pay) {
            Some(call) => {
                let mut step = self.step(exchange, &call, handling);
                step.facts.stream = stream;
                self.played.steps.push(step);
            }
            None => stream.into_iter().for_each(|stream| self.gateway.forget(stream)),
        }
    }

    fn note_renewals(&mut self, call: &Call, is_page: bool) {
        for rule in &self.rules.config.rules {
            let part = rule.one_at_a_time().map(ToString::to_string).unwrap_or_default();
            if let Some(sent) = call.request.get(&part) {
                let renewals = self.played.renewals.entry(rule.name.clone()).or_default();
                let list = if is_page { &mut renewals.of_pages } else { &mut renewals.of_calls };
                list.push(call.response.get(&part).is_some_and(|set| set != sent));
            }
        }
    }

    fn empty_gateway(&self, exchange: &Exchange) -> Gateway<'a> {
        Gateway::new(self.rules, self.runtime, exchange.began_us)
    }

    fn step(&mut self, exchange: &Exchange, call: &Call, handling: Handling) -> Step {
        let is_refused = handling.identity.is_none() && handling.result.starts_with("idempotency-");
        let is_taken = is_refused || handling.identity.is_some();
        let rule = self.rules.named(handling.rule.as_deref()).filter(|_| is_taken);
        let mut step = Step {
            entry: exchange.number,
            host: printable(&exchange.host),
            request: call.name.clone(),
            status: exchange.status,
            rule: rule.map(|rule| rule.name.clone()),
            missed: misses::describe(self.rules, &handling, exchange, call),
            result: if is_taken { handling.result } else { UNGUARDED },
            ..Step::default()
        };
        step.facts = Facts {
            identity: handling.identity,
            refusal: handling
                .detail
                .filter(|_| is_refused)
                .map(|detail| call.secrets.shown(&detail)),
            mutation: call.mutation.clone(),

            lacks_request_body: exchange.request.is_cut
                || exchange.request.body.is_none() && exchange.method != "GET",
            is_status_assumed: exchange.is_status_assumed,
            has_stand_in: rule.is_some_and(|rule| needs_stand_in(rule, exchange)),
            is_route_uncertain: self.rules.route(exchange).is_uncertain,
            ..Facts::default()
        };
        if let Some(rule) = rule.filter(|_| !is_refused) {
            step.labels = self.numbering.labels(rule, exchange, call);
            step.facts.sessions_so_far = self.numbering.sessions_so_far(rule, exchange);
            self.add_response(&mut step, rule, exchange);
        }
        if step.is_guarded() || call.could_pay && step.missed.iter().any(|miss| miss.rule.is_some())
        {
            step.facts.response = ResponseKind::of(exchange, call);
        }
        step
    }

    fn add_response(&self, step: &mut Step, rule: &Rule, exchange: &Exchange) {
        let Some(status) = exchange.status else {
            (step.result, step.meaning) = (EXECUTED, Some("unknown"));
            return;
        };
        let headers: Vec<_> = exchange
            .response
            .headers
            .iter()
            .map(|(name, value)| (name.clone(), value.clone().into_bytes()))
            .collect();
        step.facts.lacks_response_body =
            exchange.response.body.is_none() && rule.statuses.needs_body(status, &headers);

        let lost = repeats::lost_response(self.empty_gateway(exchange), exchange);
        let is_unknown = lost.first.headline.is_empty() || step.facts.lacks_response_body;
        step.meaning = Some(if is_unknown { "unknown" } else { lost.first.headline });
        step.lost_response = Some(lost.retry.result);
        step.double_click =
            Some(repeats::double_click(self.empty_gateway(exchange), exchange).result);
    }

    fn finish(mut self) -> Played {
        self.gateway.finish();
        let steps = &mut self.played.steps;
        for step in steps.iter_mut().filter(|step| step.is_guarded()) {
            step.result = step
                .facts
                .stream
                .map_or(step.result, |stream| self.gateway.handling(stream).result);
            if step.result != EXECUTED {
                (step.double_click, step.lost_response) = (None, None);
            }
        }
        // A rule without hosts also fits the calls to a provider or a tracker, which never pass the gateway.
        let mut own_sites: Vec<_> =
            steps.iter().filter(|step| step.is_guarded()).map(|step| site(&step.host)).collect();
        own_sites.dedup();
        if !own_sites.is_empty() {
            own_sites.push(site(&self.first_host));
            for step in steps.iter_mut().filter(|step| !own_sites.contains(&site(&step.host))) {
                if self
                    .rules
                    .named(step.rule.as_deref())
                    .is_none_or(|rule| rule.matches.hosts.is_empty())
                {
                    (step.is_other_site, step.rule, step.result, step.missed) =
                        (true, None, UNGUARDED, Vec::new());
                }
            }
        }
        self.played
    }
}

/// `shop.example` for `api.shop.example:8443`.
fn site(host: &str) -> Vec<u8> {
    let host = plain_host(host.as_bytes());
    let labels = if host.last().is_some_and(u8::is_ascii_alphabetic) { 2 } else { usize::MAX };
    host.rsplit(|byte| *byte == b'.').take(labels).collect::<Vec<_>>().join(&b'.')
}

impl Step {
    /// Whether the filter has claimed a key, an order or a session for it.
    pub(crate) const fn is_guarded(&self) -> bool {
        self.facts.identity.is_some()
    }

    /// Many shops answer a payment with a redirect, and the gateway stops a repeat of it as it would after a success.
    pub(crate) fn counts_as_paid(&self) -> bool {
        matches!(self.meaning, Some("succeeded" | "pending" | "redirected"))
    }

    pub(crate) fn is_meaning_unknown(&self) -> bool {
        matches!(self.meaning, Some("unknown" | "redirected"))
    }

    pub(crate) fn may_have_paid(&self) -> bool {
        self.counts_as_paid() || self.is_meaning_unknown()
    }
}
