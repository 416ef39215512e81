//! The demo: what Latchkey saves, and a gateway to try until Ctrl-C.
//!
//! However it ends, it leaves no process, port or file behind.

use std::process::ExitCode;

use clap::Parser;
use latchkey_tests::client::{Client, HOST_NAME};
use latchkey_tests::interruption::until_interrupted;
use latchkey_tests::scenario::{self, Act, Narrator};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::{questions, savings, scenario_steps, second_tab, traffic};

/// Shows retried payments through a real Envoy, then stays up to be tried by hand.
#[derive(Parser)]
#[command(name = "cargo xtask demo")]
struct Arguments {
    /// Crash gateways and stores instead, and end. The exit code says whether every step was right.
    #[arg(long)]
    check: bool,
    /// Where keys are remembered.
    #[arg(long, value_enum, default_value = "sqlite")]
    store: StoreKind,
}

#[tokio::main]
async fn main() -> ExitCode {
    run(&Arguments::parse()).await.unwrap_or_else(|error| {
        eprintln!("the demo cannot go on: {error:#}");
        ExitCode::FAILURE
    })
}

async fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    until_interrupted(show(arguments)).await
}

async fn show(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    println!("Starting Envoy with the filter, latchkey on {:?}, and payments", arguments.store);
    let options = Options::on(arguments.store);
    if arguments.check {
        let wrong = play(&mut Stage::start(options).await?).await;
        match wrong {
            0 => println!("\nEvery step was right."),
            wrong => println!("\n{wrong} steps were wrong."),
        }
        return Ok(if wrong == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    let options = Options {
        flags: &[
            "--admin-links",
            "Ledger={ledger}/executions?reference={label}",
            questions::ASK_PAYMENTS,
        ],
        ..options
    };
    let mut stage = Stage::start_with(options, for_the_shop).await?;
    let savings = savings::compare(&stage).await?;
    let tabs = second_tab::pay_in_two_tabs(&stage).await?;
    let crash = questions::crash_in_mid_payment(&mut stage).await?;
    println!("\n{savings}\n\n{tabs}\n\n{crash}");
    traffic::leave_one_stuck(stage.gateway()).await?;
    invite(&stage)?;
    traffic::go_on(stage.gateway()).await
}

/// Lets a browser open the shop, and pay without a key. Keys get the label that the ledger knows.
fn for_the_shop(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["key"]["required"] = false.into();
    setup.rule("payments")["label"] = "reference".into();
    questions::add_rule(setup);
    second_tab::add_rule(setup);
    setup.ingress.insert_before(
        "- match: { prefix:",
        r#"- match: { path: "/" }
  route: { cluster: payments }
  typed_per_filter_config:
    envoy.filters.http.api_key_auth:
      { "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig, disabled: true }"#,
    )
}

/// Runs every step and returns how many failed.
async fn play(stage: &mut Stage) -> usize {
    let narrator = Narrator;
    let mut number = 0;
    let mut wrong = 0;
    macro_rules! play {
        ($($step:ident),* $(,)?) => {
            $(
                number += 1;
                println!("\n{number:2}. {}", stringify!($step).replace('_', " "));
                let played = scenario::$step(&mut Act::new(stage, &narrator)).await;
                match played {
                    Ok(()) => println!("    right"),
                    Err(error) => {
                        wrong += 1;
                        println!("    WRONG: {error:#}");
                    }
                }
            )*
        };
    }
    scenario_steps!(play);
    wrong
}

/// Says what can be tried by hand.
fn invite(stage: &Stage) -> anyhow::Result<()> {
    let pay = |path: &str, key: &str| {
        format!(
            "curl -i 'http://{}{path}' -H 'x-api-key: {}' -H 'idempotency-key: {key}' \\\n       \
             -H 'content-type: application/json' -d '{{\"amount\":1200,\"currency\":\"EUR\",\"reference\":\"{key}\"}}'",
            stage.gateway(),
            Client::Acme.api_key(),
        )
    };
    let dashboard = stage.sign_in_link()?;
    let (_, once) = dashboard.split_once('?').unwrap_or_default();
    println!(
        "
Now try it yourself. Everything stays up until you press Ctrl-C.

  Press Pay twice at http://{gateway}/?dashboard={plane}#{once}
  Then open the order in a second tab, and pay there too.

  Dashboard  {dashboard}
             The link signs in one browser, within 10 minutes. Then use http://latchkey.localhost:{plane}/

  Or send this twice. The second response is a replay.
  {pay}

  This payment takes 5 s. Interrupt curl, and send it again.
  {slow}

  Other clients go on paying. The key {stuck} is stuck, because its rule does not ask.
  Release it in the dashboard, then retry.
  {retry} -H 'host: {host}'

  Ledger         http://{ledger}/executions?reference=mine
  Metrics        http://{metrics}/metrics
  Envoy's admin  http://{admin}

`cargo xtask demo --check` also crashes gateways and stores.
",
        gateway = stage.gateway(),
        admin = stage.gateways()[0].admin(),
        metrics = stage.metrics(),
        plane = stage.admin().port(),
        stuck = traffic::STUCK_KEY,
        retry = pay(traffic::STUCK_PATH, traffic::STUCK_KEY),
        host = HOST_NAME,
        ledger = stage.ledger(),
        pay = pay("/payments", "mine"),
        slow = pay("/payments/slow?ms=5000", "mine-slow"),
    );
    Ok(())
}
