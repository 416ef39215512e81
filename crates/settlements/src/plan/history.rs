//! Decides whether a stuck key was paid, from its history: all lines about that key in a payment
//! provider's export.
//!
//! Providers write a line for each attempt, and some for each step of an attempt. So `Failed` and
//! then `Paid` is a paid order. At most one line of a history changes the key, and the others
//! explain why not.
//!
//! A line *resolves* a key by recording it as paid, or *releases* it so that its retry runs. "You"
//! is the operator, who says which values mean paid, and can select the types of lines that count.
//!
//! A rule can use one label for several payments, called *instalments*. The lines with that label
//! can then be about earlier payments than the stuck one. A key also has an *upstream key*, which
//! its service gets. A file that has it names exactly one request.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};

use latchkey_api::settlements::{MatchBy, MissingChoice};
use latchkey_core::doubt::Evidence;
use latchkey_core::record::Record;

use super::beginning::{self, Beginning, is_first_step};
use super::entry::Entry;
use super::evidence::{Statements, is_before_request};
use super::instalments::Earlier;
use super::keys::OpenKey;
use super::meaning::{Kind, Meaning, Meanings, Role};
use super::payments::{self, PaidLines};
use super::response::{Paid, ResponseTemplate};
use super::ruling::Ruling;
use super::verdict::LineVerdict;
use crate::error::FileError;
use crate::file::words::clipped;

/// All responses of a file together, in bytes.
const RESPONSES_BYTES_MAX: usize = 32 << 20;

/// For how many of a key's failed lines the beginning is looked up. Each takes a pass over its
/// lines.
const FAILURES_MAX: usize = 16;

/// Decides the histories of one file.
pub(super) struct LineHistories<'a> {
    pub(super) meanings: &'a Meanings,
    /// What the operator states about the whole file, such as when it was exported.
    pub(super) statements: Statements,
    /// Whether each line has the time at which its payment began.
    pub(super) has_creation_times: bool,
    pub(super) response: ResponseTemplate,
    /// The size of all responses that were filled in so far.
    pub(super) response_bytes: usize,
    /// The choices with which the operator could decide more keys.
    pub(super) missing: BTreeSet<MissingChoice>,
}

/// What a history comes to.
enum Conclusion<'a> {
    /// This line resolves the key with `paid`, or else releases it.
    Change { entry: &'a Entry<'a>, paid: Option<Paid>, evidence: Evidence },
    /// This line would change the key, but something speaks against it.
    Objection { entry: &'a Entry<'a>, verdict: LineVerdict, why: String },
    /// The lines show two payments for one order. The text says which lines.
    PaidTwice(String),
    /// No line says paid or not paid.
    Nothing,
}

impl<'a> Conclusion<'a> {
    const fn unsafe_line(entry: &'a Entry<'a>, why: String) -> Self {
        Self::Objection { entry, verdict: LineVerdict::Unsafe, why }
    }
}

impl LineHistories<'_> {
    /// Decides `key` from its lines, `entries`, and returns for each line what it does and why.
    ///
    /// `blocked` says why the key must not change, if it must not. An error rejects the whole file.
    pub(super) fn decide(
        &mut self,
        key: &OpenKey,
        entries: &[Entry<'_>],
        blocked: Option<&String>,
    ) -> Result<Vec<Ruling>, FileError> {
        let mut conclusion = self.conclude(key, &Vec::from_iter(entries));
        if self.response_bytes > RESPONSES_BYTES_MAX {
            let why =
                "The responses are larger than 32 MiB in all. Shorten them, or split the file.";
            return Err(FileError::Invalid(why.to_owned()));
        }

        if let (Conclusion::Change { entry, .. }, Some(why)) = (&conclusion, blocked) {
            conclusion = Conclusion::unsafe_line(entry, why.clone());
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

    /// Decides a key whose label has instalments, without the lines of the earlier ones.
    fn conclude_instalment<'a>(
        &mut self,
        key: &OpenKey,
        entries: &[&'a Entry<'a>],
        first_paid: &'a Entry<'a>,
    ) -> Conclusion<'a> {
        let earlier = Earlier::new(&key.record, entries);
        // The lines that cannot belong to an earlier instalment.
        let own: Vec<_> =
            entries.iter().copied().filter(|entry| !earlier.may_have(entry)).collect();
        if own.iter().any(|entry| entry.role == Role::Paid) {
            let mut conclusion = self.conclude_paid(key, &own);
            if let Conclusion::Change { entry, evidence, .. } = &mut conclusion {
                evidence.earlier_payments = earlier.payments_besides(entry, entries);
            }
            return conclusion;
        }

        // Each paid line may belong to an earlier instalment. A release needs more: each must
        // surely do so, and the request must have a failed line of its own.
        let rest: Vec<_> =
            entries.iter().copied().filter(|entry| !earlier.has_surely_paid(entry)).collect();
        let has_own_failure = own.iter().any(|entry| entry.role == Role::Unpaid);
        if has_own_failure && rest.iter().all(|entry| entry.role != Role::Paid) {
            return self.conclude_unpaid(key, &rest);
        }

        let why = "The line could be about another key, because its payment may have begun before \
                   this request. Match by the upstream key.";
        Conclusion::unsafe_line(first_paid, why.to_owned())
    }

    /// Decides a key without a paid line. If it has no failed line either, this only explains why a
    /// line such as a refund does not count.
    fn conclude_unpaid<'a>(&mut self, key: &OpenKey, entries: &[&'a Entry<'a>]) -> Conclusion<'a> {
        let mut unpaid = with_role(entries, &Role::Unpaid);
        if !unpaid.is_empty() {
            // Of equally late lines, the first one stays first.
            unpaid.sort_by_key(|entry| Reverse(entry.at()));
            return self.conclude_failed(key, entries, &unpaid);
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
                return Conclusion::unsafe_line(entry, why);
            }
        }
        Conclusion::Nothing
    }

    /// Releases the key by its latest failure whose beginning is not missing from the file, unless
    /// money may have moved.
    ///
    /// `failures` are the unpaid lines of `entries`, the latest first. There is at least one.
    fn conclude_failed<'a>(
        &self,
        key: &OpenKey,
        entries: &[&'a Entry<'a>],
        failures: &[&'a Entry<'a>],
    ) -> Conclusion<'a> {
        let Some((failure, beginning)) = self.first_with_beginning(failures, entries) else {
            let why = format!(
                "{:?} is a later step of a payment whose beginning is not in the file. That \
                 payment may be older than the request. Export a file that begins earlier, or \
                 decide the key on its own.",
                clipped(failures[0].value)
            );
            return Conclusion::unsafe_line(failures[0], why);
        };

        let why = self.objection_to_release(entries, failure);
        if let Some(why) = why.or_else(|| unreadable_time(failures)) {
            return Conclusion::unsafe_line(failure, why);
        }

        let evidence = Evidence {
            is_other_operation: self.meanings.kind(failure.line).is_other_operation(),
            payment_began: match beginning {
                Beginning::NotBefore(time) => Some(time),
                Beginning::Unknown | Beginning::Missing => None,
            },
            ..self.statements.evidence_for_release(failure.time, &key.record)
        };
        Conclusion::Change { entry: failure, paid: None, evidence }
    }

    /// The first of `failures` whose beginning is not missing from `entries`, and that beginning.
    fn first_with_beginning<'a>(
        &self,
        failures: &[&'a Entry<'a>],
        entries: &[&'a Entry<'a>],
    ) -> Option<(&'a Entry<'a>, Beginning)> {
        for &failure in failures.iter().take(FAILURES_MAX) {
            let beginning = beginning::of(failure, entries, self.has_creation_times);
            if beginning != Beginning::Missing {
                return Some((failure, beginning));
            }
        }
        None
    }

    /// Why the key stays as it is if the `paid` lines are, or may be, two payments. `None` if they
    /// are clearly one payment.
    fn conclude_several<'a>(
        &mut self,
        key: &OpenKey,
        paid: &[&'a Entry<'a>],
    ) -> Option<Conclusion<'a>> {
        let both = |one: &Entry<'_>, other: &Entry<'_>| {
            format!("Lines {} and {}", one.line.number, other.line.number)
        };
        let why = match payments::compare(paid) {
            PaidLines::OnePayment => return None,
            PaidLines::TwoPayments(one, other) if self.has_instalments(key) => format!(
                "{} are two payments, and either could be this request. Match by the upstream key.",
                both(one, other)
            ),
            PaidLines::TwoPayments(one, other) => {
                return Some(Conclusion::PaidTwice(format!(
                    "{} are two payments for one order. Check with your provider whether to refund \
                     one, and then resolve the key on its own.",
                    both(one, other)
                )));
            }
            PaidLines::Unclear(one, other) => {
                let remedy = if one.line_type == other.line_type {
                    "Check them with your provider, and decide the key on its own."
                } else {
                    self.missing.insert(MissingChoice::Only);
                    "Select the type of line that moves the money with --only."
                };
                format!("{} may be two payments, or two steps of one. {remedy}", both(one, other))
            }
        };
        Some(Conclusion::unsafe_line(paid[0], why))
    }

    /// An unpaid line that may undo the payment. It counts even if you have not selected it.
    fn failure_of_payment<'a>(
        &self,
        entries: &[&'a Entry<'a>],
        paid: &[&Entry<'_>],
    ) -> Option<&'a Entry<'a>> {
        let latest_paid = paid.iter().max_by_key(|entry| entry.at())?;
        entries.iter().copied().find(|entry| {
            let is_failure = entry.role == Role::Unpaid || self.is_left_out(entry, Meaning::Unpaid);
            is_failure && payments::may_undo(entry, latest_paid)
        })
    }

    /// Resolves the key by its earliest paid line, unless another line or a time speaks against
    /// that. At least one of `entries` is paid.
    fn conclude_paid<'a>(&mut self, key: &OpenKey, entries: &[&'a Entry<'a>]) -> Conclusion<'a> {
        let mut paid = with_role(entries, &Role::Paid);
        // Lines without a time come last, so that an old payment cannot hide behind one.
        paid.sort_by_key(|entry| (entry.at().is_none(), entry.at()));
        let earliest = paid[0];
        let objection = |verdict, why| Conclusion::Objection { entry: earliest, verdict, why };

        if let Some(conclusion) = self.conclude_several(key, &paid) {
            return conclusion;
        }
        if let Some(failure) = self.failure_of_payment(entries, &paid) {
            let why = format!(
                "Line {} says {:?}, and may be a later step of this payment. Check it with your \
                 provider.",
                failure.line.number,
                clipped(failure.value)
            );
            return objection(LineVerdict::Conflict, why);
        }
        if let Some(why) = self.objection_to_resolve(entries, &paid) {
            return objection(LineVerdict::Unsafe, why);
        }
        // The upstream key names one request, however old the line is.
        if self.statements.by != MatchBy::UpstreamKey
            && let Some(why) = unreadable_time(&paid).or_else(|| disputed_time(&paid, &key.record))
        {
            return objection(LineVerdict::Unsafe, why);
        }

        let response = match self.fill(earliest) {
            Ok(response) => response,
            Err(why) => return objection(LineVerdict::Invalid, why),
        };
        // Without ids, only their responses can show that two steps belong to different payments.
        for other in &paid[1..] {
            let is_unproven = other.payment_id.is_empty() && !other.is_copy_of(earliest);
            if is_unproven && self.fill(other).as_ref() != Ok(&response) {
                let why = format!(
                    "Line {} is paid too, but gives another response. Ignore one of their values.",
                    other.line.number
                );
                return objection(LineVerdict::Conflict, why);
            }
        }
        let evidence = self.statements.evidence(earliest.time);
        Conclusion::Change { entry: earliest, paid: Some(response), evidence }
    }

    /// Why the payment of the `paid` lines may have been undone.
    fn objection_to_resolve(&self, entries: &[&Entry<'_>], paid: &[&Entry<'_>]) -> Option<String> {
        let latest = paid.iter().max_by_key(|entry| entry.at())?;
        for entry in entries {
            let number = entry.line.number;
            let value = clipped(entry.value);
            let is_void = self.meanings.kind(entry.line) == Kind::Void
                && self.meanings.kind(latest.line) != Kind::Void
                && matches!(self.meanings.of(entry.line), Meaning::Paid | Meaning::Unstated);
            if is_void && !latest.is_later_than(entry) {
                return Some(format!(
                    "Line {number} may have voided this payment. Check it with your provider."
                ));
            }

            let is_earlier = latest.is_later_than(entry)
                || (is_first_step(entry) && !entry.is_later_than(latest));
            let may_be_step = payments::may_be_one_payment(entry, latest);
            if may_be_step && !is_earlier && self.lacks_meaning(entry) {
                return Some(format!(
                    "Line {number} says {value:?}, and may be a later step of this payment. Say \
                     what it means with --paid, --unpaid or --ignore."
                ));
            }
        }
        None
    }

    /// Whether `entry` could matter, and you did not say what its value means.
    fn lacks_meaning(&self, entry: &Entry<'_>) -> bool {
        entry.role == Role::Undecided || self.is_left_out(entry, Meaning::Unstated)
    }

    /// Whether `entry` has this `meaning` and could matter, although you have not selected it.
    fn is_left_out(&self, entry: &Entry<'_>, meaning: Meaning) -> bool {
        entry.role == Role::NotSelected
            && self.meanings.is_relevant(entry.line)
            && self.meanings.of(entry.line) == meaning
    }

    /// Whether lines with this key's name can be about other payments: the file names keys by their
    /// label, and the rule uses one label for several payments.
    fn has_instalments(&self, key: &OpenKey) -> bool {
        key.record.terms.label_repeats && self.statements.by == MatchBy::Label
    }

    /// Builds the response that `entry` would record, and counts its size towards the file's limit.
    fn fill(&mut self, entry: &Entry<'_>) -> Result<Paid, String> {
        if self.response_bytes > RESPONSES_BYTES_MAX {
            // Nobody sees this error, because `decide` then rejects the whole file.
            return Err(String::new());
        }
        let paid = self.response.fill(entry.line)?;
        self.response_bytes += paid.text().len();
        Ok(paid)
    }

    /// Why money may have moved although `failure` says that it has not.
    fn objection_to_release(&self, entries: &[&Entry<'_>], failure: &Entry<'_>) -> Option<String> {
        // If `failure` is a failed refund or the like, the stuck request is that refund. The
        // payment of the order then says nothing about it.
        let is_about_refund = self.meanings.kind(failure.line).is_other_operation();
        let unpaid = entries.iter().filter(|entry| self.meanings.of(entry.line) == Meaning::Unpaid);
        let failed_ids: HashSet<&str> =
            unpaid.flat_map(|entry| [entry.own_id, entry.payment_id]).collect();

        for entry in entries {
            let number = entry.line.number;
            let value = clipped(entry.value);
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

            // A line such as `Pending` may still be paid. Without ids, it is open if it came after
            // the failure. With ids, it is open unless a failed line has its id.
            let has_no_result = if entry.payment_id.is_empty() {
                entry.is_later_than(failure)
            } else {
                !failed_ids.contains(entry.own_id)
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

    /// What one line does and why, given the `conclusion` about its key.
    fn ruling(entry: &Entry<'_>, conclusion: &Conclusion<'_>) -> Ruling {
        // The lines that the conclusion is about get its verdict. All others say why they do not
        // count.
        let deciding = match conclusion {
            Conclusion::Change { entry: deciding, paid, evidence }
                if deciding.index == entry.index =>
            {
                let verdict =
                    if paid.is_some() { LineVerdict::ToResolve } else { LineVerdict::ToRelease };
                let evidence = Some(*evidence);
                return Ruling { paid: paid.clone(), evidence, ..Ruling::new(verdict, "") };
            }
            Conclusion::Objection { entry: doubted, verdict, why }
                if doubted.index == entry.index =>
            {
                return Ruling::new(*verdict, why);
            }
            Conclusion::PaidTwice(why) if entry.role == Role::Paid => {
                return Ruling::new(LineVerdict::PaidTwice, why);
            }
            Conclusion::Change { entry, .. } | Conclusion::Objection { entry, .. } => Some(entry),
            Conclusion::PaidTwice(_) | Conclusion::Nothing => None,
        };
        Self::ruling_of_other_line(entry, deciding.copied())
    }

    /// Why `entry` does not count. `deciding` is the line that counts for its key, if there is one.
    fn ruling_of_other_line(entry: &Entry<'_>, deciding: Option<&Entry<'_>>) -> Ruling {
        let ignored = |why: &str| Ruling::new(LineVerdict::Ignored, why);
        match (&entry.role, deciding) {
            (Role::Undecided, _) => {
                let why = format!("You did not say what {:?} means.", clipped(entry.value));
                Ruling::new(LineVerdict::Undecided, why)
            }
            (Role::NotSelected, _) => ignored("You did not select this line."),
            (Role::Ignored, _) => ignored("You chose to ignore this value."),
            (Role::OtherKind(sign), _) => {
                ignored(&format!("The line does not look like a payment, because {sign}."))
            }
            (Role::Paid | Role::Unpaid, Some(deciding)) if entry.is_copy_of(deciding) => {
                Ruling::new(
                    LineVerdict::Duplicate,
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

/// An objection if a line's time is not understood, because it may be older than the request.
fn unreadable_time(entries: &[&Entry<'_>]) -> Option<String> {
    let entry = entries.iter().find(|entry| entry.has_unreadable_time)?;
    Some(format!(
        "The time of line {} cannot be read, so the line may be older than the request. Write it \
         like 2026-03-01 14:30:00, or name another column with --time-column.",
        entry.line.number
    ))
}

/// An objection if a paid line is older than the request in one of the zones that it may be in.
fn disputed_time(paid: &[&Entry<'_>], record: &Record) -> Option<String> {
    let entry = paid.iter().find(|entry| is_before_request(entry.earliest_reading, record))?;
    Some(format!(
        "Line {} may be older than the request, because its zone is unknown or is not that of \
         --time-zone. Write the zone in the file like +09:00 or Asia/Seoul, or match by the \
         upstream key.",
        entry.line.number
    ))
}
