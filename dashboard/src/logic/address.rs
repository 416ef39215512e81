//! Which parameters of an address its page obeys. The page names all others, so that no list seems
//! filtered when it is not.

use latchkey_api::audit::AuditQuery;
use latchkey_api::client_reports::ReportQuery;
use latchkey_api::duplicates::DuplicateQuery;
use latchkey_api::keys::KeyQuery;
use latchkey_api::text::in_reading_order;
use percent_encoding::percent_decode_str;

use super::chart::ChartQuery;
use super::filters::{Parameters, parse};
use super::route::{Location, Route};

/// The parameters that only the sign-in form reads. They stay in the address after you sign in.
const OF_SIGN_IN: [&str; 2] = ["link=", "sso="];

/// The parameters of `location`, divided into those that its page obeys and the others.
#[must_use]
pub fn parameters(location: &Location) -> Parameters {
    Parameters::of(&location.query, &|query| takes(&location.route, query))
}

/// The parameters of `location` that its page ignores, as people read them.
#[must_use]
pub fn ignored(location: &Location) -> Vec<String> {
    let mut ignored = parameters(location).invalid;
    ignored.retain(|parameter| !OF_SIGN_IN.iter().any(|name| parameter.starts_with(name)));

    let readable =
        |parameter: &String| in_reading_order(&percent_decode_str(parameter).decode_utf8_lossy());
    ignored.iter().map(readable).collect()
}

/// Whether the page obeys all of `query`.
fn takes(route: &Route, query: &str) -> bool {
    let chart = || parse::<ChartQuery>(query).filter(ChartQuery::is_valid);
    match route {
        Route::Traffic | Route::Conflicts | Route::Budgets => chart().is_some(),
        // The overview's findings are about all rules and clients.
        Route::Overview => {
            chart().is_some_and(|chart| chart.rule.is_none() && chart.client.is_none())
        }
        Route::Missed => {
            chart().is_some_and(|chart| ChartQuery { rule: None, ..chart } == ChartQuery::default())
        }
        Route::InFlight => parse::<KeyQuery>(query).is_some(),
        Route::Duplicates => parse::<DuplicateQuery>(query).is_some(),
        Route::Audit => parse::<AuditQuery>(query).is_some(),
        Route::Clients => parse::<ReportQuery>(query).is_some(),
        Route::Key(_)
        | Route::Settle
        | Route::StoredErrors
        | Route::Outages
        | Route::Gateways
        | Route::Access => false,
        // This page shows nothing that could seem filtered.
        Route::Unknown => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_names_the_parameters_that_it_ignores() {
        for (route, query, wanted) in [
            (
                Route::InFlight,
                "?rule=a&stuck=maybe&colour=d%C3%BCn",
                &["stuck=maybe", "colour=dün"][..],
            ),
            (Route::InFlight, "?rule=a&rule=b", &["rule=b"]),
            (Route::Conflicts, "?from=20&to=10&client=carol", &["to=10"]),
            (Route::Traffic, "?minutes=43201&rule=a", &["minutes=43201"]),
            (Route::Overview, "?minutes=60&client=carol", &["client=carol"]),
            (Route::Missed, "?rule=a&minutes=60", &["minutes=60"]),
            (Route::Audit, "?action=pay&actor=anna", &["action=pay"]),
            (Route::Duplicates, "?checked=no", &["checked=no"]),
            (Route::Clients, "?client=a&language=cobol", &["language=cobol"]),
            (Route::Gateways, "?rule=a", &["rule=a"]),
            (Route::Overview, "?link=used", &[]),
            (Route::Access, "", &[]),
        ] {
            assert_eq!(ignored(&Location { route, query: query.to_owned() }), wanted, "{query}");
        }
    }
}
