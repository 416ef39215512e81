//! `latchkey report` prints how one API client has used its keys, for that client's developer, or
//! shares it as a link. `latchkey report-link` lists and revokes these links.

use clap::{Args, Subcommand};
use latchkey_admin_api::report_link_id;
use latchkey_api::access::EndAccess;
use latchkey_api::client_reports::{
    ClientReport, Language, ReportLink, ReportLinkInfo, ReportLinkList, ReportQuery, ShareReport,
};
use serde_json::json;

use crate::commands::shared::arguments::{SERVER_HELP, ServerArguments, named};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::commands::shared::terminal;
use crate::output::{print, print_aside, print_json};
use crate::text;

/// The arguments of `report`.
#[derive(Args, Debug)]
pub struct ReportArguments {
    /// The client's name
    pub client: String,

    /// Only requests in this namespace. Required with --link if several namespaces have a client with this
    /// name
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,

    /// The language of the example
    #[arg(long, value_name = "NAME", default_value = "python", value_parser = named::<Language>())]
    pub language: Language,

    /// Print a link instead, which needs no account and expires after a week, or when your token ends
    #[arg(long, requires = "reason")]
    pub link: bool,

    /// With --link: reason for the audit log
    #[arg(long, value_name = "TEXT", requires = "link")]
    pub reason: Option<String>,

    /// The server to call, the token for it, and `--json`.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The commands for links to clients' reports.
#[derive(Debug, Subcommand)]
pub enum ReportLinkCommand {
    /// List active links (their secrets are not shown)
    #[command(after_long_help = SERVER_HELP)]
    List(ServerArguments),

    /// Revoke a link
    #[command(after_long_help = SERVER_HELP)]
    Revoke {
        /// The link's id, or the link itself
        #[arg(value_name = "ID_OR_LINK")]
        which: String,

        /// Reason for the audit log
        #[arg(long, value_name = "TEXT")]
        reason: String,

        /// The server to call, the token for it, and `--json`.
        #[command(flatten)]
        server: ServerArguments,
    },
}

pub(crate) fn report(arguments: &ReportArguments) -> Result<(), Failure> {
    let ReportArguments { client, namespace, language, reason, server, .. } = arguments;
    let api = Client::new(server)?;
    let client = client.clone();
    let namespace = namespace.clone();
    let language = *language;

    // --link and --reason require each other, so without a reason this prints the report.
    let Some(reason) = reason.clone() else {
        let query = ReportQuery { client, namespace, language };
        return api.show("/report", &query, |report: ClientReport| {
            print(&report.markdown);
            if query.namespace.is_none() && report.namespaces.len() > 1 {
                print_aside(&format!(
                    "This report joins the clients with this name in {}. Before you send it to one \
                     of them, pass --namespace.\n",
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
        print(&format!("{}{}\n", api.base(), link.path));
        print_aside(&format!(
            "The link needs no account. It ends at {}.\n",
            text::time(link.expires_at_us)
        ));
    }
    Ok(())
}

pub(crate) fn report_link(command: &ReportLinkCommand) -> Result<(), Failure> {
    match command {
        ReportLinkCommand::List(server) => {
            Client::new(server)?.show("/report/links", &(), print_report_links)
        }
        ReportLinkCommand::Revoke { which, reason, server } => revoke(which, reason, server),
    }
}

fn revoke(id_or_link: &str, reason: &str, server: &ServerArguments) -> Result<(), Failure> {
    let api = Client::new(server)?;
    let reason = terminal::valid_reason(reason)?;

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
    print_aside(&format!("Revoked the link to the report of {}.\n", text::shown(&link.client)));
    if server.json {
        print_json(&json!(link).to_string());
    }
    Ok(())
}

fn print_report_links(ReportLinkList { links }: ReportLinkList) {
    let mut table = Table::new(&["ID", "CLIENT", "NAMESPACE", "WHO", "EXPIRES", "REASON"]);
    for ReportLinkInfo { id, client, namespace, actor, reason, expires_at_us: expires_at } in links
    {
        let namespace = namespace.unwrap_or_default();
        table.add([id, client, namespace, actor, text::time(expires_at), reason]);
    }
    table.print("No links.\n");
}
