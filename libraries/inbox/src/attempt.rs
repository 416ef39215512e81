//! Identifies one attempt of an operation: a request from the gateway, or an event from a queue.
//! The gateway gives each attempt a higher fence (a fencing token), so that the service can reject
//! an older attempt that arrives late.

use uuid::Uuid;

/// One attempt of an operation: a request from the gateway, or an event from a queue.
///
/// In an axum handler it is an extractor. It rejects requests that did not come through the
/// gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The same for all attempts of one operation.
    pub key: String,
    /// 1, 2, 3…
    pub number: u32,
    /// Higher for each attempt. After an attempt has failed, those with a lower fence do nothing.
    pub fence: i64,
}

// === impl Attempt ===

impl Attempt {
    /// An event from a queue, by the id that all its deliveries have. Each consumer runs it once.
    ///
    /// If this consumer used [`event`](Self::event) before, call
    /// [`Inbox::adopt_event`](crate::Inbox::adopt_event) instead. Otherwise its stored events run
    /// again.
    #[must_use]
    pub fn event_for(consumer: &str, id: &str) -> Self {
        // In JSON, no character of a name or an id can move the border between them.
        Self::event(serde_json::json!([consumer, id]).to_string())
    }

    /// An event without a consumer's name. Only one consumer in a database runs it, so prefer
    /// [`event_for`](Self::event_for).
    #[must_use]
    pub fn event(id: impl Into<String>) -> Self {
        Self { key: id.into(), number: 1, fence: 0 }
    }

    /// A part of this operation, with a key of its own.
    pub(crate) fn step(&self, name: &str) -> Self {
        let name = format!("{}/{name}", self.key);
        let key = Uuid::new_v5(&Uuid::NAMESPACE_OID, name.as_bytes()).to_string();
        Self { key, ..*self }
    }
}

/// The key of the row that says that a step of this operation has begun. It is a row and not a
/// column, so that existing tables need no migration. `inbox.py` and `inbox.js` use the same key.
pub(crate) fn step_mark(key: &str) -> String {
    format!("latchkey:step-began:{key}")
}

#[cfg(feature = "axum")]
mod extract {
    use axum::extract::FromRequestParts;
    use axum::http::request::Parts;
    use axum::http::{HeaderMap, StatusCode};

    use super::Attempt;

    const MISSING: &str = "Idempotency-Key, Idempotency-Attempt or Idempotency-Fence is missing or \
        invalid. Send the request through the gateway.";

    impl<S: Sync> FromRequestParts<S> for Attempt {
        type Rejection = (StatusCode, &'static str);

        async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Self::Rejection> {
            from_headers(&parts.headers).ok_or((StatusCode::BAD_REQUEST, MISSING))
        }
    }

    fn from_headers(headers: &HeaderMap) -> Option<Attempt> {
        let header = |name| headers.get(name)?.to_str().ok();
        // Two clients can choose the same key. This one is unique even if the rule passes their
        // keys on.
        let key = header("idempotency-operation").or_else(|| header("idempotency-key"));
        Some(Attempt {
            key: key.filter(|key| !key.is_empty())?.to_owned(),
            number: header("idempotency-attempt")?.parse().ok()?,
            fence: header("idempotency-fence")?.parse().ok()?,
        })
    }
}

#[cfg(all(test, feature = "axum"))]
mod tests {
    use axum::extract::FromRequestParts as _;
    use axum::http::{Request, StatusCode};

    use super::Attempt;

    const HEADERS: [(&str, &str); 3] =
        [("idempotency-key", "k"), ("idempotency-attempt", "2"), ("idempotency-fence", "7")];

    async fn extract(headers: &[(&str, &str)]) -> Result<Attempt, StatusCode> {
        let mut request = Request::new(());
        for (name, value) in headers {
            let name = axum::http::HeaderName::try_from(*name).unwrap();
            request.headers_mut().insert(name, value.parse().unwrap());
        }
        let mut parts = request.into_parts().0;
        Attempt::from_request_parts(&mut parts, &()).await.map_err(|(status, _)| status)
    }

    #[tokio::test]
    async fn requests_from_the_gateway_are_accepted_and_others_rejected() {
        let attempt = Attempt { key: "k".to_owned(), number: 2, fence: 7 };
        assert_eq!(extract(&HEADERS).await, Ok(attempt));
        for missing in 0..HEADERS.len() {
            let mut headers = HEADERS;
            headers[missing].1 = "";
            assert_eq!(extract(&headers).await, Err(StatusCode::BAD_REQUEST), "{headers:?}");
        }
    }
}
