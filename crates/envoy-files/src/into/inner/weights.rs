//! `envoy-config --into`: lets both listeners choose the same weighted cluster.
//!
//! Each listener draws a number of its own, so the client's line in the access log would name a
//! canary that the request has never reached. The client's listener therefore puts its number into
//! a header, which the route reads in both listeners, and then removes.

use serde_json::json;

use crate::checks::{EARLY, removal_of};
use crate::edit::Change;
use crate::into::edits::Edits;
use crate::into::target::Target;
use crate::planner::Reach;
use crate::read::{DRAW, draws_cluster};

const REMOVED: &str = "route_config.request_headers_to_remove";

/// The microseconds at which a request begins are as even as a random number.
const NUMBER: &str = "%START_TIME(%s%6f)%";

/// `reaches` has the routes of the rules that call the internal listener.
pub(in crate::into) fn edit(target: &Target<'_>, reaches: &[&Reach<'_>], edits: &mut Edits) {
    let manager = &target.manager.node;
    if manager.get("access_log").is_none() || manager.get("route_config").is_none() {
        return;
    }

    let routes = reaches.iter().flat_map(|reach| &reach.routes);
    let all = routes.filter_map(|route| route.node.at("route.weighted_clusters"));
    let random: Vec<_> = all.filter(draws_cluster).collect();
    if random.is_empty() {
        return;
    }
    for weights in random {
        edits.change(Change::set(weights.path_of("header_name"), DRAW));
    }
    edits.adjusted.insert("weighted_clusters.header_name");

    if !manager.texts(REMOVED).contains(&DRAW) {
        edits.change(Change::append(manager.path_of(REMOVED), DRAW.into()));
    }
    if manager.items(EARLY).iter().all(|extension| extension.text("name") != Some(DRAW)) {
        let header = json!({ "key": DRAW, "value": NUMBER });
        let append = json!({ "header": header, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD" });
        let mut extension = removal_of(DRAW);
        extension["name"] = DRAW.into();
        extension["typed_config"]["mutations"] = json!([{ "append": append }]);

        let comment = "Latchkey added this, so that your log names the weighted cluster that runs.";
        edits.change(Change::append(manager.path_of(EARLY), extension).with_comment(comment));
    }
}
