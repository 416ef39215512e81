//! Plays a browser's recording of a purchase through the filter. Each relevant request becomes a
//! `Step`, with the facts by which `latchkey check --requests` judges the rules.
//!
//! An `Exchange` is a recorded request with its response. The `Gateway` runs the real filter in
//! memory, and a `Handling` is what the filter has done with one request.

mod disagreement;
mod labels;
mod misses;
mod repeats;
mod step;

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Part, Rule, plain_host};

pub(crate) use self::labels::Labels;
use self::labels::Numbering;
pub(crate) use self::misses::Miss;
use self::repeats::LostResponse;
pub(crate) use self::step::Step;
use self::step::{Facts, SentSession};
use crate::call::Call;
use crate::gateway::{ClientResult, Gateway, Handling, ResponseMeaning, Rules, needs_stand_in};
use crate::har::{Exchange, HarError, Recording};
use crate::names::Names;
use crate::response_kind::ResponseKind;
use crate::secrets::printable;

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
    recording.each(|exchange| player.play(&exchange))?;
    Ok(player.finish())
}

impl Player<'_> {
    fn play(&mut self, exchange: &Exchange) {
        // Equal times come from a coarse clock, and do not show that two requests have overlapped.
        let previous_began_us = std::mem::replace(&mut self.last_began_us, exchange.began_us);
        if previous_began_us == exchange.began_us {
            self.gateway.finish();
        }
        self.gateway.wait_until(exchange.began_us);

        // Nobody knows what the service did with a cancelled request, which has no status. It must
        // not decide about later requests, so it is played in a gateway of its own.
        let stream = exchange.status.map(|_| self.gateway.send(exchange));
        let handling = match stream {
            Some(stream) => self.gateway.handling(stream),
            None => repeats::lost_response(self.rules, exchange).first,
        };

        if !exchange.is_asset() || handling.rule.is_some() {
            let step = self.step(exchange, stream, handling);
            self.steps.push(step);
        }
    }

    /// The session that the request carries for each rule with `one_at_a_time`, by the rule's name.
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

    /// Builds the step for a request. `stream` is its id in the gateway, and `None` if the
    /// recording has no response for it.
    fn step(&mut self, exchange: &Exchange, stream: Option<u32>, handling: Handling) -> Step {
        let call = &Call::of(exchange);
        // A request has an identity once the filter has found its key, order or session. An error
        // without one means that the filter has rejected the request as invalid.
        let is_guarded = handling.identity.is_some();
        let is_refused = !is_guarded && matches!(handling.result, ClientResult::Error(_));
        let (rule, result) = if is_guarded || is_refused {
            (self.rules.named(handling.rule.as_deref()), handling.result)
        } else {
            (None, ClientResult::Unguarded)
        };

        let name = self.names.by_entry.remove(&exchange.number).unwrap_or_default();
        let mut step = Step {
            entry: exchange.number,
            host: printable(&exchange.host),
            request: name.text,
            status: exchange.status,
            rule: rule.map(|rule| rule.name.clone()),
            missed: misses::describe(self.rules, &handling, exchange, call),
            result,
            ..Step::default()
        };

        let refusal = if is_refused { handling.detail } else { None };
        step.facts = Facts {
            stream,
            identity: handling.identity,
            refusal: refusal.map(|detail| call.secrets.shown(&detail)),
            sessions: self.sessions(exchange, call),
            is_page: exchange.is_page(),
            is_action: exchange.is_action(),
            action: name.action,
            lacks_request_body: exchange.request.is_cut
                || (exchange.request.body.is_none() && exchange.method != "GET"),
            is_status_assumed: exchange.is_status_assumed,
            has_stand_in: rule.is_some_and(|rule| needs_stand_in(rule, exchange)),
            is_route_uncertain: self.rules.route(exchange).is_uncertain,
            ..Facts::default()
        };

        if is_guarded && let Some(rule) = rule {
            step.labels = self.numbering.labels(rule, exchange, call);
            self.add_response(&mut step, rule, exchange);
        }
        if is_guarded || (step.is_near() && exchange.is_action()) {
            step.facts.response = ResponseKind::of(exchange, call, &self.names.typed);
        }
        step
    }

    /// Adds what a guarded request's response means under its rule, and what a retry and a double
    /// click would get. Each of these is tried in a gateway of its own.
    fn add_response(&self, step: &mut Step, rule: &Rule, exchange: &Exchange) {
        let Some(status) = exchange.status else {
            step.result = ClientResult::Executed;
            step.meaning = Some(ResponseMeaning::Unknown);
            return;
        };

        let headers = exchange.response.headers.iter().cloned();
        let headers = Vec::from_iter(headers.map(|(name, value)| (name, value.into_bytes())));
        step.facts.lacks_response_body =
            exchange.response.body.is_none() && rule.statuses.needs_body(status, &headers);
        step.facts.disagreeing_lists = disagreement::lists(rule, exchange, status, &headers);

        let LostResponse { first, retry } = repeats::lost_response(self.rules, exchange);
        step.meaning = match first.meaning {
            Some(meaning) if !step.facts.lacks_response_body => Some(meaning),
            _ => Some(ResponseMeaning::Unknown),
        };
        step.lost_response = Some(retry.result);
        step.double_click = Some(repeats::double_click(self.rules, exchange).result);
    }

    /// Waits for all responses, and gives each guarded step its final result. The results of
    /// repeats are kept only for requests that ran.
    fn finish(mut self) -> Vec<Step> {
        self.gateway.finish();

        for step in self.steps.iter_mut().filter(|step| step.is_guarded()) {
            if let Some(stream) = step.facts.stream {
                step.result = self.gateway.handling(stream).result;
            }
            if step.result != ClientResult::Executed {
                step.double_click = None;
                step.lost_response = None;
            }
        }

        mark_other_sites(&mut self.steps, self.rules);
        self.steps
    }
}

/// A rule without hosts also fits the calls to a provider or a tracker, which never pass the
/// gateway. So such calls count as unguarded.
fn mark_other_sites(steps: &mut [Step], rules: &Rules<'_>) {
    let guarded = steps.iter().filter(|step| step.is_guarded());
    let mut own_sites: BTreeSet<_> = guarded.map(|step| site(&step.host)).collect();
    if own_sites.is_empty() {
        return;
    }
    // The recording begins at the shop, so its first host belongs to the shop too.
    own_sites.insert(site(&steps[0].host));

    for step in steps.iter_mut().filter(|step| !own_sites.contains(&site(&step.host))) {
        let rule = rules.named(step.rule.as_deref());
        if rule.is_none_or(|rule| rule.matches.hosts.is_empty()) {
            step.is_other_site = true;
            step.rule = None;
            step.result = ClientResult::Unguarded;
            step.missed = Vec::new();
        }
    }
}

/// `shop.example` for `api.shop.example:8443`.
fn site(host: &str) -> Vec<u8> {
    let host = plain_host(host.as_bytes());
    // An IP address does not end with a letter, and keeps all of its parts.
    let labels = if host.last().is_some_and(u8::is_ascii_alphabetic) { 2 } else { usize::MAX };
    host.rsplit(|byte| *byte == b'.').take(labels).collect::<Vec<_>>().join(&b'.')
}
