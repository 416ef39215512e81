//! What the lines about one stuck key say together.
//!
//! Providers write a line for each attempt, and some for each step of an attempt. So `Failed` and then
//! `Paid` is a paid order. At most one line of a history changes the key, and the others explain why not.

use std::collections::{BTreeSet, HashMap, HashSet};

use latchkey_api::settlements::{MatchBy, MissingChoice};
use latchkey_core::doubt::Evidence;

use super::entry::Entry;
use super::evidence::Statements;
use super::instalments::Earlier;
use super::keys::OpenKey;
use super::meaning::{Kind, Meaning, Meanings, Role};
use super::response::{Paid, ResponseTemplate};
use super::ruling::Ruling;
use super::verdict::Verdict;
use crate::settlements::file::plain;
use crate::settlements::file::words::clipped;

/// All responses of a file together, in bytes.
const RESPONSES_BYTES_MAX: usize = 32 << 20;

/// Values with which payments begin. Only these are taken for an earlier step if no time says so.
const FIRST_STEPS: [&str; 5] = ["received", "created", "initiated", "open", "pending"];

/// Decides the histories of one file.
pub(super) struct LineHistories<'a> {
    pub(super) meanings: &'a Meanings,
    pub(super) statements: Statements,
    pub(super) response: ResponseTemplate,
    pub(super) response_bytes: usize,
    pub(super) missing: BTreeSet<MissingChoice>,
}

/// What a history comes to.
enum Conclusion<'a> {
    /// This line resolves the key with `paid`, or else releases it.
    Change {
        entry: &'a Entry<'a>,
        paid: Option<Paid>,
        evidence: Evidence,
    },
    /// This line would change the key, but something speaks against it.
    Objection {
        entry: &'a Entry<'a>,
        verdict: Verdict,
        why: String,
    },
    PaidTwice(String),
    Nothing,
}

impl LineHistories<'_> {
    /// One ruling for each of `entries`. `blocked` says why the key must not change.
    pub(super) fn decide(
        &mut self,
        key: &OpenKey,
        entries: &[Entry<'_>],
        blocked: Option<&String>,
    ) -> Result<Vec<Ruling>, String> {
        let mut conclusion = self.conclude(key, &Vec::from_iter(entries));
        if self.response_bytes > RESPONSES_BYTES_MAX {
            let why =
                "The responses are larger than 32 MiB in all. Shorten them, or split the file.";
            return Err(why.to_owned());
        }
        if let (Conclusion::Change { entry, .. }, Some(why)) = (&conclusion, blocked) {
            conclusion =
                Conclusion::Objection { entry, verdict: Verdict::Unsafe, why: why.clone() };
        }
        let is_open = matches!(conclusion, Conclusion::Objection { .. } | Conclusion::Nothing);
        if is_open && entries.iter().any(|entry| self.lacks_meaning(entry)) {
            self.missing.insert(MissingChoice::Meaning);
        }
        Ok(entries.iter().map(|entry| Self::ruling(entry, &conclusion)).collect())
    }

    fn conclude<'a>(&mut self, key: &OpenKey, entries: &[&'a Entry<'a>]) -> Conclusion<'a> {
        match entries.iter().copied().find(|entry| entry.role == Role::Paid) {
            None => self.conclude_unpaid(key, entries),
            Some(paid) if self.has_instalments(key) => self.conclude_instalment(key, entries, paid),
            Some(_) => self.conclude_paid(key, entries),
        }
    }

    /// Decides without the lines of earlier instalments.
    fn conclude_instalment<'a>(
        &mut self,
        key: &OpenKey,
        entries: &[&'a Entry<'a>],
        first_paid: &'a Entry<'a>,
    ) -> Conclusion<'a> {
        let earlier = Earlier::new(&key.record, entries);
        let own: Vec<_> = entries.iter().copied().filter(|it| !earlier.may_have(it)).collect();
        if own.iter().any(|entry| entry.role == Role::Paid) {
            let mut conclusion = self.conclude_paid(key, &own);
            if let Conclusion::Change { entry, evidence, .. } = &mut conclusion {
                evidence.earlier_payments = earlier.payments_besides(entry, entries);
            }
            return conclusion;
        }
        let rest: Vec<_> =
            entries.iter().copied().filter(|it| !earlier.has_surely_paid(it)).collect();
        let has_own_failure = own.iter().any(|entry| entry.role == Role::Unpaid);
        if has_own_failure && rest.iter().all(|entry| entry.role != Role::Paid) {
            return self.conclude_unpaid(key, &rest);
        }
        let why = "The line could be about another key, because its payment may have begun before \
                   this request. Match by the upstream key.";
        Conclusion::Objection { entry: first_paid, verdict: Verdict::Unsafe, why: why.to_owned() }
    }

    /// None of `entries` is paid.
    fn conclude_unpaid<'a>(&mut self, key: &OpenKey, entries: &[&'a Entry<'a>]) -> Conclusion<'a> {
        let unpaid = with_role(entries, &Role::Unpaid);
        // Of equally late lines, the first one.
        if let Some(latest) = unpaid.iter().copied().rev().max_by_key(|entry| entry.at()) {
            let objection = self.objection_to_release(entries, latest);
            if let Some(why) = objection.or_else(|| unreadable_time(&unpaid)) {
                return Conclusion::Objection { entry: latest, verdict: Verdict::Unsafe, why };
            }
            let evidence = Evidence {
                is_other_operation: self.meanings.kind(latest.line).is_other_operation(),
                ..self.statements.evidence_for_release(latest.time, &key.record)
            };
            return Conclusion::Change { entry: latest, paid: None, evidence };
        }
        for &entry in entries {
            if let Role::OtherKind(sign) = &entry.role
                && self.meanings.of(entry.line) != Meaning::Unstated
            {
                let remedy = if self.meanings.kind(entry.line) == Kind::Payment {
                    "Check it with your provider, and decide the key on its own."
                } else {
                    self.missing.insert(MissingChoice::Only);
                    "If the key's request is such a transfer, select these lines with --only, and \
                     name its --rule."
                };
                let why =
                    format!("The line does not look like a payment, because {sign}. {remedy}");
                return Conclusion::Objection { entry, verdict: Verdict::Unsafe, why };
            }
        }
        Conclusion::Nothing
    }

    /// At least one of `entries` is paid.
    fn conclude_paid<'a>(&mut self, key: &OpenKey, entries: &[&'a Entry<'a>]) -> Conclusion<'a> {
        let mut paid = with_role(entries, &Role::Paid);
        // Lines without a time come last, so that an old payment cannot hide behind one.
        paid.sort_by_key(|entry| (entry.at().is_none(), entry.at()));
        let earliest = paid[0];
        let objection = |verdict, why| Conclusion::Objection { entry: earliest, verdict, why };

        if let Some((one, other)) = two_payments(&paid) {
            let both = format!("Lines {} and {}", one.line.number, other.line.number);
            if self.has_instalments(key) {
                let why = format!(
                    "{both} are two payments, and either could be this request. Match by the \
                     upstream key."
                );
                return objection(Verdict::Unsafe, why);
            }
            return Conclusion::PaidTwice(format!(
                "{both} are two payments for one order. Check with your provider whether to refund \
                 one, and then resolve the key on its own."
            ));
        }
        if let Some(failure) = failure_of_payment(entries, &paid) {
            let why = format!(
                "Line {} says {:?}, and may be a later step of this payment. Check it with your provider.",
                failure.line.number,
                clipped(failure.value)
            );
            return objection(Verdict::Conflict, why);
        }
        if let Some(why) = self.objection_to_resolve(entries, &paid) {
            return objection(Verdict::Unsafe, why);
        }
        // The upstream key names one request, however old the line is.
        if self.statements.by != MatchBy::UpstreamKey
            && let Some(why) = unreadable_time(&paid)
        {
            return objection(Verdict::Unsafe, why);
        }

        let response = match self.fill(earliest) {
            Ok(response) => response,
            Err(why) => return objection(Verdict::Invalid, why),
        };
        // Without ids, only their responses can show that two steps belong to different payments.
        for other in &paid[1..] {
            let is_unproven = other.payment_id.is_empty() && !other.is_copy_of(earliest);
            if is_unproven && self.fill(other).as_ref() != Ok(&response) {
                let why = format!(
                    "Line {} is paid too, but gives another response. Ignore one of their values.",
                    other.line.number
                );
                return objection(Verdict::Conflict, why);
            }
        }
        let evidence = self.statements.evidence(earliest.time);
        Conclusion::Change { entry: earliest, paid: Some(response), evidence }
    }

    /// Why the payment of the `paid` lines may have been undone.
    fn objection_to_resolve(&self, entries: &[&Entry<'_>], paid: &[&Entry<'_>]) -> Option<String> {
        let latest = paid.iter().max_by_key(|entry| entry.at())?;
        for entry in entries {
            let (number, value) = (entry.line.number, clipped(entry.value));
            let is_void = self.meanings.kind(entry.line) == Kind::Void
                && self.meanings.kind(latest.line) != Kind::Void
                && matches!(self.meanings.of(entry.line), Meaning::Paid | Meaning::Unstated);
            if is_void && !latest.is_later_than(entry) {
                return Some(format!(
                    "Line {number} may have voided this payment. Check it with your provider."
                ));
            }
            let may_be_same_payment = entry.payment_id.is_empty()
                || latest.payment_id.is_empty()
                || entry.payment_id == latest.payment_id;
            let is_first_step = FIRST_STEPS.contains(&&*plain(entry.value));
            let is_earlier =
                latest.is_later_than(entry) || (is_first_step && !entry.is_later_than(latest));
            if may_be_same_payment && !is_earlier && self.lacks_meaning(entry) {
                return Some(format!(
                    "Line {number} says {value:?}, and may be a later step of this payment. Say what \
                     it means with --paid, --unpaid or --ignore."
                ));
            }
        }
        None
    }

    /// Whether `entry` could matter, and you did not say what its value means.
    fn lacks_meaning(&self, entry: &Entry<'_>) -> bool {
        let is_left_out = entry.role == Role::NotSelected
            && self.meanings.is_relevant(entry.line)
            && self.meanings.of(entry.line) == Meaning::Unstated;
        entry.role == Role::Undecided || is_left_out
    }

    fn has_instalments(&self, key: &OpenKey) -> bool {
        key.record.terms.label_repeats && self.statements.by == MatchBy::Label
    }

    fn fill(&mut self, entry: &Entry<'_>) -> Result<Paid, String> {
        if self.response_bytes > RESPONSES_BYTES_MAX {
            return Err(String::new());
        }
        let paid = self.response.fill(entry.line)?;
        self.response_bytes += paid.text().len();
        Ok(paid)
    }

    /// Why money may have moved although `failure` says that it has not.
    fn objection_to_release(&self, entries: &[&Entry<'_>], failure: &Entry<'_>) -> Option<String> {
        // The payment of an order says nothing about its refund.
        let is_about_refund = self.meanings.kind(failure.line).is_other_operation();
        let unpaid = entries.iter().filter(|entry| self.meanings.of(entry.line) == Meaning::Unpaid);
        let failed_ids: HashSet<&str> = unpaid.map(|entry| entry.payment_id).collect();
        for entry in entries {
            let (number, value) = (entry.line.number, clipped(entry.value));
            let kind = self.meanings.kind(entry.line);
            if self.lacks_meaning(entry) {
                return Some(format!(
                    "Line {number} says {value:?}, which could mean paid. Say what it means with \
                     --paid, --unpaid or --ignore."
                ));
            }
            let is_providers_fee = kind == Kind::Fee && self.meanings.is_harmless(entry.line);
            if is_providers_fee || (is_about_refund && kind == Kind::Payment) {
                continue;
            }
            if kind == Kind::Reversal && !is_about_refund {
                return Some(format!(
                    "Line {number} looks like a refund, so the order may have been paid."
                ));
            }
            if self.meanings.of(entry.line) == Meaning::Paid {
                return Some(format!(
                    "Line {number} says {value:?}, so the order may have been paid."
                ));
            }
            let has_no_result = if entry.payment_id.is_empty() {
                entry.is_later_than(failure)
            } else {
                !failed_ids.contains(entry.payment_id)
            };
            let is_attempt = is_about_refund || !kind.is_other_operation();
            if is_attempt && has_no_result && self.meanings.of(entry.line) == Meaning::Ignored {
                return Some(format!(
                    "Line {number} is an attempt that has no result yet. Export the file again."
                ));
            }
        }
        None
    }

    fn ruling(entry: &Entry<'_>, conclusion: &Conclusion<'_>) -> Ruling {
        let deciding = match conclusion {
            Conclusion::Change { entry: deciding, paid, evidence }
                if deciding.place == entry.place =>
            {
                let verdict = if paid.is_some() { Verdict::ToResolve } else { Verdict::ToRelease };
                let evidence = Some(*evidence);
                return Ruling { paid: paid.clone(), evidence, ..Ruling::new(verdict, "") };
            }
            Conclusion::Objection { entry: doubted, verdict, why }
                if doubted.place == entry.place =>
            {
                return Ruling::new(*verdict, why);
            }
            Conclusion::PaidTwice(why) if entry.role == Role::Paid => {
                return Ruling::new(Verdict::PaidTwice, why);
            }
            Conclusion::Change { entry, .. } | Conclusion::Objection { entry, .. } => Some(entry),
            Conclusion::PaidTwice(_) | Conclusion::Nothing => None,
        };
        let ignored = |why: &str| Ruling::new(Verdict::Ignored, why);
        match (&entry.role, deciding) {
            (Role::Undecided, _) => {
                let why = format!("You did not say what {:?} means.", clipped(entry.value));
                Ruling::new(Verdict::Undecided, why)
            }
            (Role::NotSelected, _) => ignored("You did not select this line."),
            (Role::Ignored, _) => ignored("You chose to ignore this value."),
            (Role::OtherKind(sign), _) => {
                ignored(&format!("The line does not look like a payment, because {sign}."))
            }
            (Role::Paid | Role::Unpaid, Some(deciding)) if entry.is_copy_of(deciding) => {
                Ruling::new(
                    Verdict::Duplicate,
                    format!("The same as line {}.", deciding.line.number),
                )
            }
            (Role::Paid | Role::Unpaid, Some(deciding)) => {
                ignored(&format!("Line {} counts for this key.", deciding.line.number))
            }
            (Role::Paid | Role::Unpaid, None) => ignored("The paid lines count for this key."),
        }
    }
}

fn with_role<'a>(entries: &[&'a Entry<'a>], role: &Role) -> Vec<&'a Entry<'a>> {
    entries.iter().copied().filter(|entry| entry.role == *role).collect()
}

/// A line whose time is not understood may be older than the request.
fn unreadable_time(entries: &[&Entry<'_>]) -> Option<String> {
    let entry = entries.iter().find(|entry| entry.has_unreadable_time)?;
    Some(format!(
        "The time of line {} cannot be read, so the line may be older than the request. Write it \
         like 2026-03-01 14:30:00, or name another column with --time-column.",
        entry.line.number
    ))
}

/// Two of the `paid` lines that are neither copies nor steps of one payment.
pub(super) fn two_payments<'a>(paid: &[&'a Entry<'a>]) -> Option<(&'a Entry<'a>, &'a Entry<'a>)> {
    let mut first_with_id = None;
    let mut first_by_value = HashMap::new();
    for entry in paid.iter().copied() {
        if !entry.payment_id.is_empty() {
            let first = *first_with_id.get_or_insert(entry);
            if first.payment_id != entry.payment_id {
                return Some((first, entry));
            }
        }
        // One payment can be `Authorised` and `Settled`, but not `Authorised` twice.
        let first = *first_by_value.entry(plain(entry.value)).or_insert(entry);
        let lacks_id = first.payment_id.is_empty() || entry.payment_id.is_empty();
        if lacks_id && !entry.is_copy_of(first) {
            return Some((first, entry));
        }
    }
    None
}

/// An unpaid line that may undo the payment, as `Cancelled` does after `Authorised`.
fn failure_of_payment<'a>(entries: &[&'a Entry<'a>], paid: &[&Entry<'_>]) -> Option<&'a Entry<'a>> {
    let latest_paid = paid.iter().max_by_key(|entry| entry.at())?;
    entries.iter().copied().filter(|entry| entry.role == Role::Unpaid).find(|failure| {
        if failure.payment_id.is_empty() || latest_paid.payment_id.is_empty() {
            failure.is_later_than(latest_paid)
        } else {
            failure.payment_id == latest_paid.payment_id && !latest_paid.is_later_than(failure)
        }
    })
}
