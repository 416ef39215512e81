//! `envoy-config --into`: generates the internal listener for routes that come by RDS.
//!
//! That listener has no copy of the routes. It subscribes to the same route configuration as the
//! client's listener, so both change together. It is the listener of `envoy-config --for`.

use super::{Carriers, Listener, follow_limits, follow_manager, generated};
use crate::input::InputError;
use crate::into::obstacles::Obstacle;
use crate::into::plan::Target;
use crate::into::reach::Reach;
use crate::node::Node;
use crate::write::parts;

impl Listener {
    /// The listener `name`, which shares the routes that the target's `rds` asks for.
    pub(super) fn sharing(
        target: &Target<'_>,
        name: &str,
        rds: &Node<'_>,
        reaches: &[&Reach<'_>],
    ) -> Result<Self, InputError> {
        let gateway = target.gateway;
        let routes_name = rds.text("route_config_name").unwrap_or_default();
        // The check of the result refuses a guarded route that reads a client's certificate.
        let has_certificates = target.manager.asks_for_certificates();

        let mut value = parts::shared_listener(routes_name, has_certificates)?;
        value["name"] = name.into();
        value["metadata"] = generated();
        let manager = &mut value["filter_chains"][0]["filters"][0]["typed_config"];
        manager["stat_prefix"] = name.into();
        manager["rds"] = rds.value().clone();
        follow_manager(target, manager);

        let routes = reaches.iter().flat_map(|reach| reach.all());
        let services: Vec<_> = routes.flat_map(|route| gateway.clusters_of(route)).collect();
        let mut cluster = parts::execute_cluster(name)?;
        cluster["metadata"] = generated();
        follow_limits(&services, &mut cluster);

        let mut obstacles = Vec::new();
        if has_certificates && gateway.route_config(target.manager).is_none() {
            let what = "routes that are not in these files may read the client's certificate, \
                        which the internal listener does not know";
            let way_out = "a copy of the routes, named with `--resources`";
            obstacles.push(Obstacle::new(rds, what).or_else(way_out));
        }

        let [save, remove] = parts::context_filters()?;
        let carriers = Carriers { before: Some(save), after: Some(remove) };
        Ok(Self { name: name.to_owned(), value, cluster, carriers, changes: Vec::new(), obstacles })
    }
}
