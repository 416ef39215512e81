//! The files of `docs/examples`, in the versions that the page names.

use std::cell::RefCell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::manual::ROOT;
use latchkey_tests::tools::fetched;
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::Child;

use super::order::Verdict;
use crate::tools::{Packages, output};

const PACKAGES: Packages = Packages { libraries: "clients" };

/// Halves the processor time of a start. No client needs certificates here, and loading them is slow.
const JAVA_FLAGS: &str =
    "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Djavax.net.ssl.trustStore=NONE";

type Commands = Vec<(&'static str, Vec<OsString>)>;

static COMMANDS: LazyLock<Result<Commands>> = LazyLock::new(build);

/// `pay.rs` is a part of this test program, which starts itself to run it.
mod rust {
    include!("../../../../docs/examples/pay.rs");

    #[test]
    #[ignore = "the tests of the clients start it"]
    fn program() -> anyhow::Result<()> {
        // In this workspace, the server's features make `reqwest` ask for a provider of cryptography.
        let _installed = latchkey_state::stores::tls::provider().as_ref().clone().install_default();
        if env::var_os("PAY_URL").is_some() { main() } else { Ok(()) }
    }
}

pub(super) struct Client {
    pub(super) name: &'static str,
    pub(super) orders: TempDir,
    kind: Kind,
}

enum Kind {
    Command(&'static [OsString]),
    /// With its pages. Runs reuse them, because a new one is slow.
    Form(Box<Browser>, RefCell<Vec<Rc<Page>>>),
}

/// What is small in one run.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Limit {
    None,
    Timeout,
    Deadline,
    /// The program stops in the middle of writing its order.
    FileSize,
}

/// A client that runs.
pub(super) enum Program {
    Process(Child),
    Page(Rc<Page>),
}

/// Fetches and compiles everything.
fn build() -> Result<Commands> {
    let examples = Path::new(ROOT).join("docs/examples");
    let (packages, built) = (PACKAGES.folder()?, PACKAGES.folder()?.join("built"));
    let (java, go, node) = (fetched(&["java"])?, fetched(&["go"])?, fetched(&["node"])?);
    fs::create_dir_all(&built)?;
    // Node.js looks for modules above the file.
    for file in ["pay.js", "retry-options.js"] {
        fs::copy(examples.join(file), built.join(file))?;
    }
    let mut javac = Command::new(java.with_file_name("javac"));
    javac.args(["-J-XX:TieredStopAtLevel=1", "--release", "25", "-d"]).arg(&built);
    output(javac.arg(examples.join("Pay.java")))?;
    // With C code, a downloaded Go would look for the compiler that built it.
    output(
        Command::new(go)
            .env("CGO_ENABLED", "0")
            .arg("build")
            .arg(examples.join("pay.go"))
            .current_dir(&built),
    )?;
    // This also compiles the modules, which later runs must not do with a limit on files.
    let script = "import asyncio, httpx, sys, anyio._backends._asyncio; httpx.AsyncClient(); print(sys.executable)";
    let python = PathBuf::from(output(PACKAGES.python()?.args(["-c", script]))?.trim());

    let words = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
    let node = |file: &str, library: &str| {
        vec![node.clone().into(), built.join(file).into(), library.into()]
    };
    let mut python_path = OsString::from("PYTHONPATH=");
    python_path.push(&packages);
    let (_, module) = module_path!().split_once("::").context("no module")?;
    let rust = words(&format!("--ignored --nocapture --exact {module}::rust::program"));
    Ok(vec![
        (
            "python",
            vec![
                "env".into(),
                python_path,
                python.into(),
                "-BS".into(),
                examples.join("pay.py").into(),
            ],
        ),
        ("javascript", node("pay.js", "")),
        ("axios", node("retry-options.js", "axios")),
        ("got", node("retry-options.js", "got")),
        (
            "java",
            [
                vec![java.into()],
                words(JAVA_FLAGS),
                vec!["-cp".into(), built.clone().into(), "Pay".into()],
            ]
            .concat(),
        ),
        ("go", vec![built.join("pay").into()]),
        ("rust", [vec![env::current_exe()?.into()], rust].concat()),
    ])
}

// === impl Client ===

impl Client {
    pub(super) async fn all() -> Result<Vec<Self>> {
        let commands = tokio::task::spawn_blocking(|| COMMANDS.as_ref()).await?;
        let commands = commands.map_err(|error| anyhow!("{error:#}"))?;
        let commands = commands.iter().map(|(name, command)| (*name, Kind::Command(command)));
        let kinds = commands
            .chain([("form", Kind::Form(Browser::start().await?.into(), RefCell::default()))]);
        kinds.map(|(name, kind)| Ok(Self { name, orders: tempfile::tempdir()?, kind })).collect()
    }

    /// The form's order is on its server, and `pay.js` stores those of axios and got.
    pub(super) fn stores_orders(&self) -> bool {
        !["form", "axios", "got"].contains(&self.name)
    }

    pub(super) async fn start(
        &self,
        url: &str,
        name: &str,
        file: &Path,
        limit: Limit,
    ) -> Result<Program> {
        let words = match &self.kind {
            Kind::Command(words) => words,
            Kind::Form(browser, pages) => {
                let free = pages.borrow().iter().find(|it| Rc::strong_count(it) == 1).cloned();
                let page = match free {
                    Some(page) => page,
                    None => {
                        let page = Rc::new(browser.page().await?);
                        pages.borrow_mut().push(Rc::clone(&page));
                        page
                    }
                };
                page.goto(url).await?;
                page.evaluate("log = []; console.info = (...words) => log.push(words.join(' '))")
                    .await?;
                page.evaluate("form.card.value = '4242'; form.requestSubmit()").await?;
                return Ok(Program::Page(page));
            }
        };
        let mut command = tokio::process::Command::new("prlimit");
        command.args((limit == Limit::FileSize).then_some("--fsize=20"));
        command.args(["--core=0", "--"]).args(*words);
        let body = json!({ "amount": 1200, "currency": "EUR", "reference": name });
        command.env("PAY_URL", url).env("PAY_ORDER", file).env("PAY_BODY", body.to_string());
        let (timeout, deadline) = limit.seconds();
        command.env("PAY_TIMEOUT", timeout).env("PAY_DEADLINE", deadline);
        command.env("no_proxy", "127.0.0.1").env("RUST_BACKTRACE", "0");
        // `reqwest` does not start without any authority, and the system's take long to load.
        let authority = self.orders.path().join("authority.pem");
        if !authority.exists() {
            std::fs::write(&authority, rcgen::generate_simple_self_signed(Vec::new())?.cert.pem())?;
        }
        command.env_remove("NODE_EXTRA_CA_CERTS").env("SSL_CERT_FILE", authority);
        command.env("SSL_CERT_DIR", self.orders.path());
        command.stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        Ok(Program::Process(command.spawn()?))
    }
}

// === impl Limit ===

impl Limit {
    /// The timeout and the deadline.
    fn seconds(self) -> (&'static str, &'static str) {
        match self {
            Self::None | Self::FileSize => ("600", "600"),
            Self::Timeout => ("2", "600"),
            Self::Deadline => ("600", "3"),
        }
    }

    /// The form, as a shop's server fills it in.
    pub(super) fn form(self, url: &str, order: &str) -> String {
        let (timeout, deadline) = self.seconds();
        include_str!("../../../../docs/examples/pay.html")
            .replace("{{ url }}", url)
            .replace("{{ key }}", &format!("key-of-{order}"))
            .replace("{{ reference }}", order)
            .replace("data-timeout=\"10\"", &format!("data-timeout=\"{timeout}\""))
            .replace("data-deadline=\"60\"", &format!("data-deadline=\"{deadline}\""))
    }
}

// === impl Program ===

impl Program {
    pub(super) async fn wait(&mut self) -> Result<()> {
        match self {
            Self::Process(child) => drop(child.wait().await?),
            Self::Page(page) => {
                while page.evaluate("state").await? == "sending" {
                    tokio::time::sleep(Duration::from_millis(300)).await;
                }
            }
        }
        Ok(())
    }

    /// What it says after its end, and its log.
    pub(super) async fn result(&mut self) -> Result<(Verdict, String)> {
        match self {
            Self::Process(child) => {
                let mut log = String::new();
                child.stderr.take().context("no log")?.read_to_string(&mut log).await?;
                let verdict = match child.wait().await?.code() {
                    Some(0) => Verdict::Paid,
                    Some(10) => Verdict::NotPaid,
                    Some(11) => Verdict::Completed,
                    Some(12) => Verdict::Pending,
                    _ => Verdict::Unknown,
                };
                Ok((verdict, log))
            }
            Self::Page(page) => {
                let (text, log) = (page.text("output").await?, page.evaluate("log").await?);
                let verdict = match text.as_str() {
                    text if text.starts_with("Paid") => Verdict::Paid,
                    text if text.starts_with("Declined") => Verdict::NotPaid,
                    text if text.contains("pending") => Verdict::Pending,
                    text if text.contains("already completed") => Verdict::Completed,
                    _ => Verdict::Unknown,
                };
                Ok((verdict, log.to_string()))
            }
        }
    }

    pub(super) async fn logged_key(&mut self) -> Result<String> {
        let Self::Process(child) = self else { bail!("a page stores no order") };
        let mut lines = BufReader::new(child.stderr.as_mut().context("no log")?).lines();
        loop {
            let line = lines.next_line().await?.context("the program logs no key")?;
            if let Some((_, key)) = line.split_once("Idempotency-Key: ") {
                return Ok(key.to_owned());
            }
        }
    }

    pub(super) async fn kill(&mut self) -> Result<()> {
        match self {
            Self::Process(child) => {
                ensure!(child.try_wait()?.is_none(), "the program ended before the kill");
                Ok(child.kill().await?)
            }
            Self::Page(page) => page.reload().await,
        }
    }
}
