//! gRPC's status codes, with their HTTP statuses from `google/rpc/code.proto`.

/// One of gRPC's status codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Code {
    /// The code's number in `grpc-status`.
    pub number: u8,
    /// The code's name in the Connect protocol.
    pub name: &'static str,
    /// The HTTP status that corresponds to this gRPC code.
    pub status: u16,
}

impl Code {
    /// The call has succeeded.
    pub const OK: Self = Self::new(0, "ok", 200);
    /// gRPC's code for an unknown error. Also used for every code that gRPC does not define.
    pub const UNKNOWN: Self = Self::new(2, "unknown", 500);
    /// The request is wrong, whatever the state of the service.
    pub const INVALID_ARGUMENT: Self = Self::new(3, "invalid_argument", 400);
    /// A quota is spent, or a message was too large. That message can be the response, so the work
    /// may be done.
    pub const RESOURCE_EXHAUSTED: Self = Self::new(8, "resource_exhausted", 429);
    /// A retry is useless until somebody has changed something.
    pub const FAILED_PRECONDITION: Self = Self::new(9, "failed_precondition", 400);
    /// The only gRPC code that clients should retry automatically (Google's AIP-194).
    pub const UNAVAILABLE: Self = Self::new(14, "unavailable", 503);

    const ALL: [Self; 17] = [
        Self::OK,
        Self::new(1, "canceled", 499),
        Self::UNKNOWN,
        Self::INVALID_ARGUMENT,
        Self::new(4, "deadline_exceeded", 504),
        Self::new(5, "not_found", 404),
        Self::new(6, "already_exists", 409),
        Self::new(7, "permission_denied", 403),
        Self::RESOURCE_EXHAUSTED,
        Self::FAILED_PRECONDITION,
        Self::new(10, "aborted", 409),
        Self::new(11, "out_of_range", 400),
        Self::new(12, "unimplemented", 501),
        Self::new(13, "internal", 500),
        Self::UNAVAILABLE,
        Self::new(15, "data_loss", 500),
        Self::new(16, "unauthenticated", 401),
    ];

    const fn new(number: u8, name: &'static str, status: u16) -> Self {
        Self { number, name, status }
    }

    /// The code in a value of `grpc-status`.
    pub(super) fn numbered(value: &[u8]) -> Self {
        let text = std::str::from_utf8(value.trim_ascii()).unwrap_or_default();
        let number = text.parse::<u8>().ok();
        Self::ALL.into_iter().find(|code| Some(code.number) == number).unwrap_or(Self::UNKNOWN)
    }

    /// The code of a Connect error, which is never a success.
    pub(super) fn of_error(name: &str) -> Self {
        let found = Self::ALL.into_iter().find(|code| code.name == name && *code != Self::OK);
        found.unwrap_or(Self::UNKNOWN)
    }
}
