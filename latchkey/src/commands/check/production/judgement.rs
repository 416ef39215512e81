//! The result of one item on the checklist of `latchkey check --production`: it passes, fails, or cannot be verified.

/// `Ok` has the evidence, as a sentence.
pub(super) type Judgement<T = String> = Result<T, Flaw>;

pub(super) enum Flaw {
    Fails(String),
    /// The item fails, and its usual remedy would not help.
    FailsWith {
        what: String,
        remedy: &'static str,
    },
    /// Nothing shows whether the item holds.
    Unknown(String),
    NoServer,
}

pub(super) fn fails_if(is_wrong: bool, what: impl Into<String>) -> Judgement<()> {
    if is_wrong { Err(Flaw::Fails(what.into())) } else { Ok(()) }
}

pub(super) fn unknown_if(is_unclear: bool, what: impl Into<String>) -> Judgement<()> {
    if is_unclear { Err(Flaw::Unknown(what.into())) } else { Ok(()) }
}
