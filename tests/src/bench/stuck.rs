//! How long it takes to find a few stuck keys among very many that wait for a retry.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use hyper::Method;
use serde_json::{Value, json};

use super::Filler;
use super::cpu::CpuTime;
use crate::client::Request;
use crate::stage::{StateServer, StateStage, StoreKind};

/// The server sweeps, and counts the keys of its gauge, every 10 s. So after this pause, the newest waiting
/// keys have left the list, and no answer comes from a cache.
const PAUSE: Duration = Duration::from_secs(11);

/// How often each question is asked.
const ROUNDS: usize = 3;

/// No answer may take this long.
const LIMIT: Duration = Duration::from_secs(1);

/// How much is measured.
#[derive(Clone, Debug, clap::Args)]
pub struct StuckPlan {
    /// Keys that need a decision.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    stuck: u64,
    /// Keys that got 429, and wait for a retry.
    #[arg(long, default_value_t = 400_000)]
    waiting: u64,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "redis,postgres,sqlite")]
    store: Vec<StoreKind>,
}

/// A request whose response says how many keys are stuck.
struct Question {
    name: &'static str,
    address: SocketAddr,
    request: Request,
    stuck_keys: fn(&str) -> Option<u64>,
}

/// Gives `print` the rows of a table. Returns whether every answer came within a second.
///
/// # Errors
/// When a server does not start, or an answer lacks a stuck key.
pub async fn stuck(plan: &StuckPlan, print: impl Fn(String)) -> anyhow::Result<bool> {
    print("| store | request | slowest of 3 | most CPU time of server and store |".to_owned());
    print("|---|---|---:|---:|".to_owned());
    let mut is_quick = true;
    for &kind in &plan.store {
        let stage = StateStage::start(kind, &[&[]]).await?;
        let server = &stage.servers()[0];
        eprintln!("{kind:?}: filling");
        // Keys are stored by their digests, so the stuck ones lie anywhere among the others.
        let mut filler = Filler::new(server.service.address());
        filler.leave_stuck(plan.stuck).await?;
        filler.leave_waiting(plan.waiting).await?;

        let store = stage.store().map(|store| ("store", store.pid()));
        let processes: Vec<_> =
            store.into_iter().chain([("latchkey", server.service.pid())]).collect();
        let questions = questions(server, &stage.token("operator")?, plan.stuck);
        wait_for_sweep(&questions[0]).await?;
        let mut worst = vec![(Duration::ZERO, Duration::ZERO); questions.len()];
        for _ in 0..ROUNDS {
            tokio::time::sleep(PAUSE).await;
            for (question, (slowest, most_cpu)) in questions.iter().zip(&mut worst) {
                let cpu_before = CpuTime::of(&processes);
                let (found, elapsed) = question.ask().await?;
                let cpu = CpuTime::of(&processes).since(&cpu_before).iter().map(|it| it.1).sum();
                ensure!(found == Some(plan.stuck), "{}: {found:?} stuck keys", question.name);
                (*slowest, *most_cpu) = (elapsed.max(*slowest), (*most_cpu).max(cpu));
            }
        }
        for (Question { name, .. }, (slowest, cpu)) in questions.iter().zip(worst) {
            is_quick &= slowest < LIMIT;
            print(format!(
                "| {kind:?} | {name} | {} ms | {} ms |",
                slowest.as_millis(),
                cpu.as_millis()
            ));
        }
    }
    Ok(is_quick)
}

/// The keys of a day have come in minutes, which can be faster than the sweep unlists them.
async fn wait_for_sweep(stuck_list: &Question) -> anyhow::Result<()> {
    let began = Instant::now();
    while stuck_list.ask().await?.1 > LIMIT / 10 && began.elapsed() < 30 * PAUSE {
        tokio::time::sleep(PAUSE).await;
    }
    eprintln!("waited {} s for the sweep", began.elapsed().as_secs());
    Ok(())
}

fn questions(server: &StateServer, token: &str, stuck: u64) -> Vec<Question> {
    let to_admin = |name, request: Request, stuck_keys| Question {
        name,
        address: server.admin,
        request: request
            .header("authorization", format!("Bearer {token}"))
            .header("host", server.admin.to_string()),
        stuck_keys,
    };
    let get = |path| Request::new(Method::GET, path);
    let lines: String = (0..stuck).map(|number| format!("{number:036},paid\n")).collect();
    let file = data_encoding::BASE64.encode(format!("key,status\n{lines}").as_bytes());
    let choices = json!({ "by": "key", "template": "{key}", "column": "status", "paid": ["paid"] });
    let preview = json!({ "file": file, "choices": choices });
    vec![
        to_admin("list of stuck keys", get("/api/v1/keys?stuck=true&limit=10000"), stuck_in_list),
        to_admin(
            "list of all open keys",
            get(&format!("/api/v1/keys?limit={stuck}")),
            stuck_in_list,
        ),
        Question {
            name: "gauge",
            address: server.metrics,
            request: get("/metrics"),
            stuck_keys: stuck_in_gauge,
        },
        to_admin(
            "preview of a settlement",
            Request::post("/api/v1/settlements/preview").json(&preview),
            stuck_in_preview,
        ),
    ]
}

impl Question {
    async fn ask(&self) -> anyhow::Result<(Option<u64>, Duration)> {
        let began = Instant::now();
        let response = self.request.send(self.address).await.context(self.name)?;
        let elapsed = began.elapsed();
        let text = String::from_utf8_lossy(&response.body);
        ensure!(response.status == 200, "{} got {response}: {text}", self.name);
        Ok(((self.stuck_keys)(&text), elapsed))
    }
}

fn stuck_in_list(text: &str) -> Option<u64> {
    let page: Value = serde_json::from_str(text).ok()?;
    Some(page["keys"].as_array()?.iter().filter(|key| key["stuck"] == true).count() as u64)
}

fn stuck_in_gauge(text: &str) -> Option<u64> {
    let value =
        |line: &str| line.strip_prefix("latchkey_held_keys{rule=\"payments\"} ")?.parse().ok();
    text.lines().find_map(value)
}

fn stuck_in_preview(text: &str) -> Option<u64> {
    serde_json::from_str::<Value>(text).ok()?["changes"].as_u64()
}
