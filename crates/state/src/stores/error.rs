//! Why a store did not answer, and whether it can help to ask again.

/// Why a store did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The store cannot be reached, or takes no requests now, for example because it is full or
    /// fails over. Whether it made the change is unknown.
    #[error("the store is unavailable: {0}")]
    Down(String),
    /// The store did not answer in time, or got a write after its deadline. Whether it made the
    /// change is unknown.
    #[error("the store is unavailable: {0}")]
    Late(String),
    /// The store works, but other servers or programs keep changing the same entries.
    #[error("the store is unavailable: {0}")]
    Busy(String),
    /// An entry is damaged, or a newer version of Latchkey wrote it. Nothing was changed, and it
    /// will not help to ask again.
    #[error("the entry is unreadable: {0}")]
    Unreadable(String),
    /// The store cannot be used with its present settings. Only opening a store returns this.
    #[error("the store cannot be used: {0}")]
    Unfit(String),
    /// The store's file or tables are missing, and its URL forbids creating them.
    #[error("it is new or empty. Check its address")]
    Absent,
    /// The store is corrupt, so it fails all requests until it is opened again.
    #[error("the store is damaged: {0}")]
    Damaged(String),
}

impl StoreError {
    /// Whether the store is down, late or busy. The same request may then work if you ask again.
    #[must_use]
    pub const fn is_temporary(&self) -> bool {
        match self {
            Self::Down(_) | Self::Late(_) | Self::Busy(_) => true,
            Self::Unreadable(_) | Self::Unfit(_) | Self::Absent | Self::Damaged(_) => false,
        }
    }

    /// What went wrong, without the words that name the kind of error.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Down(why)
            | Self::Late(why)
            | Self::Busy(why)
            | Self::Unreadable(why)
            | Self::Unfit(why)
            | Self::Damaged(why) => why,
            Self::Absent => "it is new or empty",
        }
    }

    /// The error of a store whose keys have moved to `address`.
    #[must_use]
    pub fn moved(address: &str) -> Self {
        Self::Unfit(format!(
            "it has moved to {address}. Use that store, or move it back with \
             `latchkey store copy --move`. If it is lost, run `latchkey store restore` with a \
             backup and an empty --store, and then `latchkey init`"
        ))
    }

    /// The error for a write that reached the store after its deadline
    /// ([`Swapped::Void`](super::Swapped::Void)).
    pub(crate) fn void_write() -> Self {
        Self::Late("it answered too late".to_owned())
    }

    /// The error of a store that has to be migrated first.
    pub(crate) fn needs_migration() -> Self {
        let why = "it has the first format of Latchkey. Stop the old servers, and start \
                   `latchkey serve` with the gateways' secret in LATCHKEY_SECRET. That migrates it";
        Self::Unfit(why.to_owned())
    }

    /// Turns a configuration error (`Unfit`) into the temporary `Down`: the store was usable when
    /// it was opened, and may recover.
    pub(crate) fn while_open(self) -> Self {
        if let Self::Unfit(why) = self { Self::Down(why) } else { self }
    }
}
