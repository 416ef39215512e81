//! `latchkey me`: shows the name, role and rights of your token for the admin API.

use latchkey_api::Named as _;
use latchkey_api::access::Me;

use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::fields;
use crate::output::print;
use crate::text;

pub(crate) fn run(server: &ServerArguments) -> Result<(), Failure> {
    Client::new(server)?.show("/me", &(), |me: Me| {
        print(&fields(&[
            ("token", me.actor),
            ("role", me.role.name().to_owned()),
            ("can see bodies", text::yes_no(me.may_see_bodies)),
            ("namespaces", text::namespaces(&me.namespaces)),
            ("server read-only", text::yes_no(me.read_only)),
            ("environment", me.environment),
            ("server version", me.version),
        ]));
    })
}
