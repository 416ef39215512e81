//! Reactive parts of a view.

use std::sync::Arc;

use leptos::prelude::*;

/// A part that is drawn again whenever the signals that it reads change.
///
/// Each closure in a view generates a lot of code. With this one type it is generated once, which
/// makes the dashboard a sixth smaller.
pub(crate) fn live<V: IntoAny + 'static>(draw: impl Fn() -> V + Send + Sync + 'static) -> AnyView {
    fn erased(draw: Arc<dyn Fn() -> AnyView + Send + Sync>) -> AnyView {
        (move || draw()).into_any()
    }

    erased(Arc::new(move || draw().into_any()))
}
