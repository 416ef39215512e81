//! A server with a token of each role, and keys in it.

use std::process::Command;
use std::time::Duration;

use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests, Secret};
use latchkey_core::key::identity::Identity;
use latchkey_core::key::{KeySyntax, parse};
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing,
};
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{ExecutionId, FinalKind, OnAmbiguous, Subject, SubjectKind, Terms};
use latchkey_core::seal::Sealed;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{
    BatchReply, BatchRequest, Observations, ResultCount, ResultReport,
};
use latchkey_core::wire::{self, Message as _, decode_result, encode_operation};
use latchkey_harness::latchkey::{Home, Output, Server};
use serde_json::Value;

/// The gateways' secret.
const SECRET: &str = "of-sixteen-bytes";

const WEBHOOK_SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// A client that would clear the terminal.
pub(crate) const CLIENT: &str = "acme & söhne\u{1b}[2J";

/// A server, its home, and an operator's token.
pub(crate) struct World {
    pub(crate) home: Home,
    pub(crate) server: Server,
    pub(crate) operator: String,
}

impl World {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    pub(crate) fn start_with(flags: &[&str]) -> Self {
        Self::start_changed(flags, |_| {})
    }

    /// `change` gets the server's command.
    pub(crate) fn start_changed(flags: &[&str], change: impl FnOnce(&mut Command)) -> Self {
        let home = home();
        let operator = home.token("anna", "operator");
        let flags = [&["--metrics-listen", "off"], flags].concat();
        let server = home.start_redirected(&flags, &[], change).serving();
        Self { home, server, operator }
    }

    /// Runs a command as the operator, without a terminal.
    pub(crate) fn run(&self, arguments: &[&str]) -> Output {
        self.run_as(&self.operator, arguments, "")
    }

    pub(crate) fn run_as(&self, token: &str, arguments: &[&str], input: &str) -> Output {
        let variables = [("LATCHKEY_SERVER", &*self.server.url()), ("LATCHKEY_ADMIN_TOKEN", token)];
        self.home.run_with(arguments, &variables, input)
    }

    /// What a command shows the operator at a terminal.
    pub(crate) fn shown_at_terminal(&self, arguments: &[&str]) -> String {
        String::from_utf8(self.at_terminal(arguments).output().unwrap().stdout).unwrap()
    }

    pub(crate) fn at_terminal(&self, arguments: &[&str]) -> Command {
        self.program_at_terminal(&[env!("CARGO_BIN_EXE_latchkey")], arguments)
    }

    /// What the terminal shows for `latchkey ARGUMENTS | cat`.
    pub(crate) fn shown_through_pipe(&self, arguments: &[&str]) -> String {
        let shell = ["sh", "-c", r#""$0" "$@" | cat"#, env!("CARGO_BIN_EXE_latchkey")];
        let output = self.program_at_terminal(&shell, arguments).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    fn program_at_terminal(&self, program: &[&str], arguments: &[&str]) -> Command {
        let mut python = Command::new("python3");
        python
            .args(["-c", "import pty, signal, sys; signal.alarm(120); pty.spawn(sys.argv[1:])"])
            .args(program)
            .env("LATCHKEY_SERVER", self.server.url())
            .env("LATCHKEY_ADMIN_TOKEN", &self.operator)
            .args(arguments);
        python
    }

    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        self.run(&[arguments, &["--json"]].concat()).ok().json()
    }

    /// A key that an execution owns.
    pub(crate) fn claim(&self, key: &str) -> Ticket {
        let claim = claim(key);
        let reply = self.filter(key, FilterEvent::Claim(claim.clone()));
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        claim.ticket(claimed)
    }

    /// A key whose outcome is unknown, and held.
    pub(crate) fn hold(&self, key: &str) {
        self.hold_after(key, 500);
    }

    /// The same after this status. After any other than 500, the service may still be working, which is a doubt.
    pub(crate) fn hold_after(&self, key: &str, status: u16) {
        self.end_unknown(&self.claim(key), status);
    }

    /// A key of `rule` whose outcome is unknown, and that the server asks about.
    pub(crate) fn hold_to_ask(&self, rule: &str, key: &str) {
        let mut claim = claim(key);
        claim.terms.on_ambiguous = OnAmbiguous::Ask;
        rule.clone_into(&mut claim.subject.rule);
        let reply = self.filter(key, FilterEvent::Claim(claim.clone()));
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        self.end_unknown(&claim.ticket(claimed), 500);
    }

    pub(crate) fn end_unknown(&self, ticket: &Ticket, status: u16) {
        let fail = Fail {
            execution: ticket.execution,
            fence: Some(ticket.fence),
            fingerprint: Some(ticket.candidate.fingerprint.clone()),
            kind: FailKind::Ambiguous,
            status: Some(status),
            retry_after: Duration::ZERO,
            subject: ticket.subject.clone(),
            timing: Timing::InTime,
        };
        self.filter(&ticket.subject.key, FilterEvent::Fail(fail));
    }

    /// A key that has an outcome.
    pub(crate) fn complete(&self, key: &str) {
        self.finish(key, self.claim(key), 201);
    }

    pub(crate) fn finish(&self, key: &str, ticket: Ticket, status: u16) {
        let kind = FinalKind::of(status, None);
        let outcome = Sealed { status, kind, text: vec![7; 100], ..Sealed::default() };
        self.filter(key, FilterEvent::Complete { ticket, outcome });
    }

    /// A try of order 1001 that gets `status`. Returns its upstream key.
    pub(crate) fn try_order(&self, key: &str, execution: u8, status: u16) -> String {
        let mut claim = Claim { execution: ExecutionId([execution; 16]), ..claim(key) };
        "1001".clone_into(&mut claim.subject.label);
        claim.subject.kind = SubjectKind::order(OrderDigest::new(None, &[b"1001".to_vec()]));
        let order = Identity::of(&claim.subject);
        let reply = self.send(order, FilterEvent::Claim(claim.clone()));
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        let ticket = claim.ticket(claimed);
        let upstream_key = ticket.candidate.upstream_key.clone();
        let outcome = Sealed { status, kind: FinalKind::of(status, None), ..Sealed::default() };
        self.send(order, FilterEvent::Complete { ticket, outcome });
        upstream_key
    }

    /// Another attempt with `key`.
    pub(crate) fn retry(&self, key: &str) {
        self.retry_under(key, |_| {});
    }

    /// The same after a change of the rule.
    pub(crate) fn retry_under(&self, key: &str, change: impl FnOnce(&mut Terms)) {
        let mut claim = Claim { execution: ExecutionId([99; 16]), ..claim(key) };
        change(&mut claim.terms);
        self.filter(key, FilterEvent::Claim(claim));
    }

    /// Reports, as a gateway does, how many requests have got each result, with which headline.
    pub(crate) fn report_results(&self, results: &[(&str, &str, u64)]) {
        let counts = results.iter().map(|&(result, headline, requests)| ResultCount {
            rule: "payments".to_owned(),
            client: CLIENT.to_owned(),
            result: result.to_owned(),
            headline: headline.to_owned(),
            requests,
            ..ResultCount::default()
        });
        let report = Observations {
            namespace: "prod".to_owned(),
            id: vec![1],
            results: Some(ResultReport { counts: counts.collect(), ..ResultReport::default() }),
            ..Observations::default()
        };
        assert_eq!(self.server.report(&report.encode_to_vec()).status, 200);
    }

    fn filter(&self, key: &str, event: FilterEvent) -> Reply {
        self.send(Identity::from_hex(&identity(key)).unwrap(), event)
    }

    fn send(&self, identity: Identity, event: FilterEvent) -> Reply {
        let event = Event::Filter { void_after: StoreTime(1 << 53), event };
        let operations = vec![encode_operation(Operation { identity, event }).unwrap()];
        let batch = BatchRequest { gateway: None, operations }.encode_to_vec();
        let response = self.server.batch(&[], &batch);
        assert_eq!(response.status, 200, "{response:?}");
        let mut reply = BatchReply::decode(&response.body[..]).unwrap();
        let answer = decode_result(reply.results.remove(0)).unwrap();
        let wire::OperationResult::Reply(reply) = answer else { panic!("no reply: {answer:?}") };
        reply
    }
}

/// A home where all commands know the secret.
pub(crate) fn home() -> Home {
    Home::with(&[("LATCHKEY_SECRET", SECRET), ("LATCHKEY_WEBHOOK_SECRET", WEBHOOK_SECRET)])
}

/// The identity of the client's `key`.
pub(crate) fn identity(key: &str) -> String {
    let key = parse(&[key.as_bytes()], KeySyntax::Lenient, 1024).unwrap().unwrap();
    Identity::new("prod", CLIENT, &key).to_hex()
}

fn claim(key: &str) -> Claim {
    let identity = Identity::from_hex(&identity(key)).unwrap();
    let upstream_key = Secret::new("1".to_owned(), SECRET.as_bytes()).upstream_key(&identity);
    let fingerprint = Fingerprint { version: 1, secret: "1".to_owned(), digest: [7; 32] };
    Claim {
        execution: ExecutionId([1; 16]),
        candidates: vec![Candidate {
            fingerprint,
            upstream_key,
            recipe: 0,
            parts: PartDigests::default(),
        }],
        terms: Terms {
            on_ambiguous: OnAmbiguous::Hold,
            attempts_max: 3,
            lease: Duration::from_hours(1),
            ttl: Duration::from_hours(1),
            held_ttl: Duration::from_hours(1),
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        },
        subject: Subject {
            namespace: "prod".to_owned(),
            rule: "payments".to_owned(),
            client: CLIENT.to_owned(),
            key: key.to_owned(),
            request: "POST /payments".to_owned(),
            request_id: format!("request-of-{key}"),
            scope: None,
            host: String::new(),
            label: String::new(),
            ..Subject::default()
        },
        gateway: "edge-1".to_owned(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: Vec::new(),
        is_brief: false,
        previous: Vec::new(),
    }
}
