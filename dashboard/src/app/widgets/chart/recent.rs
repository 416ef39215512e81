//! A page's cache of statistics. They consist of spans (sums for short stretches of time). Old
//! spans do not change, so each poll fetches only the recent ones.

use latchkey_api::statistics::{Statistics, StatisticsQuery};
use leptos::prelude::*;
use serde::de::DeserializeOwned;

use crate::app::browser::fetch;
use crate::app::browser::fetch::ApiResult;
use crate::logic::filters::write;
use crate::logic::series::{add_earlier, new_from_s};

/// The last query and its statistics. `None` before the first response, and after a failure.
#[derive(Clone, Copy)]
pub(crate) struct Recent(StoredValue<Option<(StatisticsQuery, Statistics)>>);

// === impl Recent ===

impl Recent {
    pub(crate) fn new() -> Self {
        Self(StoredValue::new(None))
    }

    /// Fetches the statistics that `query` asks for.
    pub(crate) async fn get(self, query: StatisticsQuery) -> ApiResult<Statistics> {
        self.within("/statistics", query, |statistics| statistics).await
    }

    /// Fetches a larger response that contains statistics, such as `/overview`. `statistics_of`
    /// finds them in it.
    pub(crate) async fn within<T: DeserializeOwned>(
        self,
        path: &'static str,
        query: StatisticsQuery,
        statistics_of: fn(&mut T) -> &mut Statistics,
    ) -> ApiResult<T> {
        let before = self.take_if_for(&query);

        let new =
            StatisticsQuery { spans_from_s: before.as_ref().map(new_from_s), ..query.clone() };
        let mut now = fetch::get::<T>(&format!("{path}{}", write(&new))).await?;
        if let Some(before) = before {
            add_earlier(statistics_of(&mut now), before);
        }

        // The page may be closed by now.
        self.0.try_set_value(Some((query, statistics_of(&mut now).clone())));
        Ok(now)
    }

    /// Empties the cache, and returns its statistics if they are for `query`.
    fn take_if_for(self, query: &StatisticsQuery) -> Option<Statistics> {
        let (cached_query, statistics) = self.0.try_update_value(Option::take).flatten()?;
        if cached_query == *query { Some(statistics) } else { None }
    }
}
