//! `report`, `report-link list` and `report-link revoke`.

use latchkey_admin_api::report_link_id;
use latchkey_api::access::EndAccess;
use latchkey_api::client_reports::{
    ClientReport, ReportLink, ReportLinkInfo, ReportLinkList, ReportQuery, ShareReport,
};
use serde_json::json;

use super::failure::Failure;
use super::http::Client;
use super::table::Table;
use super::{address, print, print_json, terminal, text};
use crate::cli::operator::{ReportArguments, ReportLinkCommand};
use crate::cli::shared::ServerArguments;

pub(super) fn report(arguments: &ReportArguments) -> Result<(), Failure> {
    let ReportArguments { client, namespace, language, reason, server, .. } = arguments;
    let api = Client::new(server)?;
    let (client, namespace, language) = (client.clone(), namespace.clone(), *language);
    let Some(reason) = reason.clone() else {
        let query = ReportQuery { client, namespace, language };
        return api.show("/report", &query, |report: ClientReport| {
            print(&report.markdown);
            if query.namespace.is_none() && report.namespaces.len() > 1 {
                crate::say_aside(&format!(
                    "This report joins the clients with this name in {}. Before you send it to one of \
                     them, pass --namespace.\n",
                    text::shown(&report.namespaces.join(", "))
                ));
            }
        });
    };
    let link: ReportLink =
        api.post("/report/links", &ShareReport { client, namespace, language, reason })?;
    if server.json {
        print_json(&json!(link).to_string());
    } else {
        print(&format!("{}{}\n", address::base(&server.server)?, link.path));
        crate::say_aside(&format!(
            "The link needs no account. It ends at {}.\n",
            text::time(link.expires_at_us)
        ));
    }
    Ok(())
}

pub(super) fn links(command: &ReportLinkCommand) -> Result<(), Failure> {
    match command {
        ReportLinkCommand::List(server) => {
            Client::new(server)?.show("/report/links", &(), print_links)
        }
        ReportLinkCommand::Revoke { which, reason, server } => revoke(which, reason, server),
    }
}

fn revoke(id_or_link: &str, reason: &str, server: &ServerArguments) -> Result<(), Failure> {
    let (api, reason) = (Client::new(server)?, terminal::valid_reason(reason)?);
    let id = match id_or_link.split_once("link=") {
        // Mail programs add parameters of their own.
        Some((_, rest)) => report_link_id(rest.split(['&', '#']).next().unwrap_or(rest).trim()),
        None => id_or_link.to_owned(),
    };
    if id.len() != 64 || !id.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        let why = "This is neither a link nor its id. `latchkey report-link list` shows all ids.";
        return Err(Failure::Usage(why.to_owned()));
    }
    let link: ReportLinkInfo =
        api.post(&format!("/report/links/{id}/revoke"), &EndAccess { reason })?;
    crate::say_aside(&format!(
        "Revoked the link to the report of {}.\n",
        text::shown(&link.client)
    ));
    if server.json {
        print_json(&json!(link).to_string());
    }
    Ok(())
}

fn print_links(ReportLinkList { links }: ReportLinkList) {
    let mut table = Table::new(&["ID", "CLIENT", "NAMESPACE", "WHO", "EXPIRES", "REASON"]);
    for ReportLinkInfo { id, client, namespace, actor, reason, expires_at_us } in links {
        let (namespace, expires) = (namespace.unwrap_or_default(), text::time(expires_at_us));
        table.add([id, client, namespace, actor, expires, reason]);
    }
    table.print("No links.\n");
}
