//! `envoy-config --into`: gives each generated internal listener the final routes of its client's
//! listener. The other edits come first, because they also change those routes.

use crate::checks::execute_clusters;
use crate::input::InputError;
use crate::node::Node;
use crate::read::{Gateway, Guard, Inner};
use crate::source::Source;

/// Returns `source`, in which each of the internal listeners with these `names` repeats its table.
pub(super) fn share_routes(mut source: Source, names: &[String]) -> Result<Source, InputError> {
    for name in names {
        let gateway = Gateway::new(&source.file().name, &source.yaml);
        let Some((original, copy)) = tables(&gateway, name) else { continue };
        source = source.repeating(&original, &copy)?;
    }
    Ok(source)
}

/// What the user has to know if one of these internal listeners has no alias, but a second table.
pub(super) fn note_second_table(source: &Source, names: &[String]) -> Option<String> {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let mut all = names.iter().filter_map(|name| tables(&gateway, name));
    all.any(|(original, copy)| !gateway.is_written_once(original.path(), copy.path())).then(|| {
        "This file has your routes twice, because it cannot have a YAML alias there. Run this \
         command again after each change of a route."
            .to_owned()
    })
}

/// The table of the listener that calls the internal listener `name`, and that of the latter.
/// `None` if routes come by RDS.
fn tables<'a>(gateway: &'a Gateway<'a>, name: &str) -> Option<(Node<'a>, Node<'a>)> {
    let calls = |guard: &Guard<'_>| execute_clusters(guard).iter().any(|called| called == name);
    let caller = gateway.guards().into_iter().find(calls)?.manager;
    let Inner::Managers(inner) = gateway.inner(name) else { return None };
    caller.node.get("route_config").zip(inner.first()?.node.get("route_config"))
}
