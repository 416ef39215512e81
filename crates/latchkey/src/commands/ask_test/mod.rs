//! `latchkey ask-test`: tests the endpoint at which a user's service tells Latchkey whether a
//! request took effect. This file has the arguments, and asks for consent to the test's real
//! payments.
//!
//! `sample` makes requests, and `service` sends them. `checks` plays the races, `findings` has the
//! words for what they show, and `report` prints that.

mod checks;
mod findings;
mod report;
mod sample;
mod service;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use latchkey_admin_api::{WebhookSettings, WebhookUrl, host_of};
use tokio::signal::unix::{SignalKind, signal};

use super::shared::failure::Failure;
use super::shared::terminal;
use crate::config::{Flags, WEBHOOK_SECRET_VARIABLE, process_variables, resolve_webhooks, table};
use crate::output::{print_aside, print_error};
use checks::Checks;
use findings::Stop;
use report::Report;
use sample::{Sample, SampleArguments};
use service::Service;

pub(crate) const HELP: &str = "\
In --pay, --header, --label and the body, `{{number}}` becomes 15 random digits, and `{{uuid}}` a
random UUID. Each key gets new values, and its attempts share them.

Exit codes:
  0  all checks have passed
  1  a check has failed, or you did not confirm
  2  wrong usage; nothing was sent
  3  no check has failed, but at least one was inconclusive

Example:
  latchkey ask-test --ask http://127.0.0.1:8080/latchkey/questions --webhook-secret-file webhook-secret \\
    --pay http://127.0.0.1:8080/payments --body '{\"order\": \"test-{{number}}\", \"amount\": 100}'";

/// The arguments of `ask-test`.
#[derive(Args, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct AskTestArguments {
    /// URL of your service's endpoint for questions
    #[arg(long, value_name = "URL")]
    ask: String,

    #[command(flatten)]
    sample: SampleArguments,

    /// File with the secret that signs questions. Or set LATCHKEY_WEBHOOK_SECRET
    #[arg(long, value_name = "FILE")]
    webhook_secret_file: Option<String>,

    /// PEM file with additional CA certificates to trust for --ask and --pay
    #[arg(long, value_name = "FILE")]
    ask_ca_file: Option<String>,

    /// Read the paths of the secret and the CA file from the server's TOML file [env: LATCHKEY_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// How many requests to race against a question, each with different timing
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = clap::value_parser!(u32).range(2..=100))]
    races: u32,

    /// How long to repeat a question until the service has a final answer
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u64).range(0..=3600))]
    wait: u64,

    /// Do not ask before the requests are sent
    #[arg(long, short)]
    yes: bool,

    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &AskTestArguments) -> ExitCode {
    match test(arguments) {
        Ok(report) => {
            report.print(arguments.json);
            ExitCode::from(report.exit_code())
        }
        Err(failure) => {
            print_error(&failure);
            ExitCode::from(failure.exit_code())
        }
    }
}

fn test(arguments: &AskTestArguments) -> Result<Report, Failure> {
    let ask_url = WebhookUrl::parse(&arguments.ask).map_err(|why| {
        Failure::Usage(format!(
            "--ask: {why}. Write only the address, such as https://payments.example/latchkey. \
             The rule's name goes into --rule."
        ))
    })?;
    let sample = Sample::new(&arguments.sample)?;
    let webhooks = webhook_settings(arguments)?;
    print_aside(&plan(&sample, &ask_url, arguments.races));
    confirm(arguments.yes)?;

    let service = Service::new(sample, ask_url, &webhooks);
    let mut checks = Checks::new(&service, Duration::from_secs(arguments.wait));

    let cannot_start = |why| Failure::Usage(format!("Cannot start: {why}. Nothing was sent."));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(cannot_start)?;
    let ended = runtime.block_on(until_interrupted(checks.run(arguments.races)));
    // After Ctrl-C, the list of payments must not wait for a request that hangs.
    runtime.shutdown_background();

    let stop = ended.map_err(cannot_start)?.err();
    Ok(Report::new(checks.into_findings().complete(stop), service.payments()))
}

/// Runs `checks` until they end or a signal arrives. The outer error means that signals cannot be
/// caught, and no check has run.
async fn until_interrupted(
    checks: impl Future<Output = Result<(), Stop>>,
) -> std::io::Result<Result<(), Stop>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let interrupted = Err(Stop("the command was interrupted"));
    Ok(tokio::select! {
        ended = checks => ended,
        _ = interrupt.recv() => interrupted,
        _ = terminate.recv() => interrupted,
    })
}

fn webhook_settings(arguments: &AskTestArguments) -> Result<WebhookSettings, Failure> {
    let mut flags = Flags::default();
    for (row, value) in [
        (table::WEBHOOK_SECRET_FILE, &arguments.webhook_secret_file),
        (table::ASK_CA_FILE, &arguments.ask_ca_file),
    ] {
        if let Some(value) = value {
            flags.0.insert(row.name, value.clone());
        }
    }

    let webhooks = resolve_webhooks(arguments.config.as_deref(), &flags, &process_variables())?;
    if webhooks.secrets.is_empty() {
        return Err(Failure::Usage(format!(
            "Questions are signed, and there is no secret. Pass --webhook-secret-file, or set \
             {WEBHOOK_SECRET_VARIABLE}. Use the secret that your service has."
        )));
    }
    Ok(webhooks)
}

fn plan(sample: &Sample, ask_url: &WebhookUrl, races: u32) -> String {
    let payments = checks::payments(races);
    let requests = checks::payment_requests_max(races);
    let mut plan = format!(
        "This test sends REAL REQUESTS, and does not undo them.\n  \
         Successes: {payments} if your service is right, in at most {requests} requests: {}\n  \
         Questions: about {}, and two a second while an answer is not final: {}\n",
        sample.target(),
        checks::questions(races),
        host_of(ask_url.expose()),
    );
    if !sample.has_placeholder() {
        plan += "All requests have the same content. If your service accepts it only once, put \
                 {{number}} into a field that must be unique.\n";
    }
    plan
}

fn confirm(yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    if !terminal::is_interactive() {
        let why = "Not running in a terminal. Pass --yes to send these requests. Nothing was sent.";
        return Err(Failure::Usage(why.to_owned()));
    }
    if terminal::agrees()? { Ok(()) } else { Err(Failure::NotDone("Nothing was sent.".to_owned())) }
}
