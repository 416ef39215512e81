//! Plays a browser's recording of a purchase through the filter. Each relevant request becomes a `Step`, with the facts
//! by which `latchkey check --requests` judges the rules.

mod disagreement;
mod labels;
mod misses;
mod repeats;

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Part, Rule, plain_host};
use latchkey_plugin::responses::EXECUTED;
use serde::Serialize;

pub(crate) use self::labels::Labels;
use self::labels::Numbering;
pub(crate) use self::misses::Miss;
use crate::call::Call;
use crate::gateway::{Gateway, Handling, Rules, needs_stand_in};
use crate::har::{Exchange, HarError, Recording};
use crate::names::Names;
use crate::response_kind::ResponseKind;
use crate::secrets::printable;

/// The result of a request that no rule guards.
pub(crate) const UNGUARDED: &str = "unguarded";

/// A request that is no asset, or that a rule takes.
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
    pub(crate) action: String,
    /// By rule. Pages carry a session too, so they show whether it stays the same.
    pub(crate) sessions: BTreeMap<String, SentSession>,
    pub(crate) is_page: bool,
    pub(crate) is_action: bool,
    pub(crate) lacks_request_body: bool,
    /// Whether the rule would read the response's body, which the recording lacks.
    pub(crate) lacks_response_body: bool,
    /// The lists of `outcomes` whose conditions fit the response, if there are several.
    pub(crate) disagreeing_lists: Vec<&'static str>,
    pub(crate) has_stand_in: bool,
    pub(crate) is_status_assumed: bool,
    pub(crate) is_route_uncertain: bool,
}

pub(crate) struct SentSession {
    pub(crate) label: String,
    /// Whether the response replaces the session.
    pub(crate) is_renewed: bool,
}

struct Player<'a> {
    rules: &'a Rules<'a>,
    names: Names,
    gateway: Gateway<'a>,
    numbering: Numbering,
    last_began_us: u64,
    steps: Vec<Step>,
}

pub(crate) fn play(recording: &mut Recording, rules: &Rules<'_>) -> Result<Vec<Step>, HarError> {
    let mut player = Player {
        rules,
        names: Names::of(recording)?,
        gateway: Gateway::new(rules, recording.began_us()),
        numbering: Numbering::default(),
        last_began_us: 0,
        steps: Vec::new(),
    };
    recording.each(|exchange| player.take(&exchange))?;
    Ok(player.finish())
}

impl Player<'_> {
    fn take(&mut self, exchange: &Exchange) {
        // Equal times come from a coarse clock, and do not show that two requests have overlapped.
        if std::mem::replace(&mut self.last_began_us, exchange.began_us) == exchange.began_us {
            self.gateway.finish();
        }
        self.gateway.wait_until(exchange.began_us);

        // Nobody knows what the service did with a cancelled request, so it must not decide about later ones.
        let stream = exchange.status.map(|_| self.gateway.send(exchange));
        let handling = match stream {
            Some(stream) => self.gateway.handling(stream),
            None => repeats::lost_response(self.rules, exchange)[0].clone(),
        };
        if !exchange.is_asset() || handling.rule.is_some() {
            let step = self.step(exchange, stream, handling);
            self.steps.push(step);
        }
    }

    fn sessions(&mut self, exchange: &Exchange, call: &Call) -> BTreeMap<String, SentSession> {
        let mut sessions = BTreeMap::new();
        for rule in &self.rules.config.rules {
            if let Some(part) = rule.one_at_a_time().map(Part::to_string)
                && let Some(label) = self.numbering.labels(rule, exchange, call).session
            {
                let next = call.response.get(&part);
                let is_renewed = next.is_some() && next != call.request.get(&part);
                sessions.insert(rule.name.clone(), SentSession { label, is_renewed });
            }
        }
        sessions
    }

    fn step(&mut self, exchange: &Exchange, stream: Option<u32>, handling: Handling) -> Step {
        let call = &Call::of(exchange);
        let is_refused = handling.identity.is_none() && handling.result.starts_with("idempotency-");
        let is_taken = is_refused || handling.identity.is_some();
        let rule = self.rules.named(handling.rule.as_deref()).filter(|_| is_taken);
        let name = self.names.by_entry.remove(&exchange.number).unwrap_or_default();
        let mut step = Step {
            entry: exchange.number,
            host: printable(&exchange.host),
            request: name.text,
            status: exchange.status,
            rule: rule.map(|rule| rule.name.clone()),
            missed: misses::describe(self.rules, &handling, exchange, call),
            result: if is_taken { handling.result } else { UNGUARDED },
            ..Step::default()
        };
        let refusal = handling.detail.filter(|_| is_refused);
        step.facts = Facts {
            stream,
            identity: handling.identity,
            refusal: refusal.map(|detail| call.secrets.shown(&detail)),
            sessions: self.sessions(exchange, call),
            is_page: exchange.is_page(),
            is_action: exchange.is_action(),
            action: name.action,
            lacks_request_body: exchange.request.is_cut
                || exchange.request.body.is_none() && exchange.method != "GET",
            is_status_assumed: exchange.is_status_assumed,
            has_stand_in: rule.is_some_and(|rule| needs_stand_in(rule, exchange)),
            is_route_uncertain: self.rules.route(exchange).is_uncertain,
            ..Facts::default()
        };
        if let Some(rule) = rule.filter(|_| !is_refused) {
            step.labels = self.numbering.labels(rule, exchange, call);
            self.add_response(&mut step, rule, exchange);
        }
        if step.is_guarded() || (step.is_near() && exchange.is_action()) {
            step.facts.response = ResponseKind::of(exchange, call, &self.names.typed);
        }
        step
    }

    fn add_response(&self, step: &mut Step, rule: &Rule, exchange: &Exchange) {
        let Some(status) = exchange.status else {
            (step.result, step.meaning) = (EXECUTED, Some("unknown"));
            return;
        };
        let headers = exchange.response.headers.iter().cloned();
        let headers = Vec::from_iter(headers.map(|(name, value)| (name, value.into_bytes())));
        step.facts.lacks_response_body =
            exchange.response.body.is_none() && rule.statuses.needs_body(status, &headers);
        step.facts.disagreeing_lists = disagreement::lists(rule, exchange, status, &headers);

        let [first, retry] = repeats::lost_response(self.rules, exchange);
        let is_unknown = first.headline.is_empty() || step.facts.lacks_response_body;
        step.meaning = Some(if is_unknown { "unknown" } else { first.headline });
        step.lost_response = Some(retry.result);
        step.double_click = Some(repeats::double_click(self.rules, exchange).result);
    }

    fn finish(mut self) -> Vec<Step> {
        self.gateway.finish();
        let steps = &mut self.steps;
        for step in steps.iter_mut().filter(|step| step.is_guarded()) {
            if let Some(stream) = step.facts.stream {
                step.result = self.gateway.handling(stream).result;
            }
            if step.result != EXECUTED {
                (step.double_click, step.lost_response) = (None, None);
            }
        }
        // A rule without hosts also fits the calls to a provider or a tracker, which never pass the gateway.
        let guarded = steps.iter().filter(|step| step.is_guarded());
        let mut own_sites = BTreeSet::from_iter(guarded.map(|step| site(&step.host)));
        if !own_sites.is_empty() {
            own_sites.insert(site(&steps[0].host));
            for step in steps.iter_mut().filter(|step| !own_sites.contains(&site(&step.host))) {
                let rule = self.rules.named(step.rule.as_deref());
                if rule.is_none_or(|rule| rule.matches.hosts.is_empty()) {
                    (step.is_other_site, step.rule, step.result, step.missed) =
                        (true, None, UNGUARDED, Vec::new());
                }
            }
        }
        self.steps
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

    pub(crate) fn is_near(&self) -> bool {
        self.rule.is_some() || self.missed.iter().any(|miss| miss.rule.is_some())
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
