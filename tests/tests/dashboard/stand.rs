//! The setup of all dashboard tests: a stage, a browser, and users who sign in.
//!
//! Each test fails if a page logs an error, calls another host, or leaks a secret.

use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::browser::{Browser, Page, Response};
use latchkey_tests::client::{self, Client, Request};
use latchkey_tests::scenario::{Act, Narrator, OUTCOME_UNKNOWN, check_problem, check_status, pay};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

/// A browser at a dashboard.
pub(super) struct Visit {
    browser: Browser,
    /// The dashboard's address, without a `/` at its end.
    pub(super) url: String,
    base: &'static str,
    seats: RefCell<Vec<Rc<Seat>>>,
    /// Tokens and clients' keys, which must not appear in an address.
    secrets: RefCell<Vec<String>>,
}

/// A user's page.
pub(super) struct Seat {
    page: Page,
    /// The user's token.
    pub(super) token: String,
}

/// Runs a test on a stage whose server has these flags.
pub(super) async fn prove(
    flags: &'static [&'static str],
    proof: impl AsyncFnOnce(&mut Act<'_>, &Visit) -> anyhow::Result<()>,
) {
    let options = Options { flags, ..Options::on(StoreKind::Redis) };
    prove_with(options, |_| Ok(()), proof).await;
}

/// The same with other options, and with gateways that `change` sets up.
pub(super) async fn prove_with(
    options: Options,
    change: impl Fn(&mut Setup) -> anyhow::Result<()>,
    proof: impl AsyncFnOnce(&mut Act<'_>, &Visit) -> anyhow::Result<()>,
) {
    let base = base_of(options.flags);
    let act = async |stage: &mut Stage| {
        let browser = Browser::start().await?;
        let url = format!("http://{}{base}", stage.admin());
        let (seats, secrets) = (RefCell::default(), RefCell::default());
        let visit = Visit { browser, url, base, seats, secrets };
        proof(&mut Act::new(stage, &Narrator), &visit).await?;
        visit.has_left_nothing().await
    };
    let set_up = |setup: &mut Setup| {
        // A browser keeps a small machine busy.
        setup.be_patient()?;
        change(setup)
    };
    Stage::prove_with(options, set_up, act).await;
}

/// Gives each payment its reference as a label.
pub(super) fn with_labels(setup: &mut Setup) -> anyhow::Result<()> {
    for rule in setup.filter["rules"].as_array_mut().context("no rules")? {
        rule["label"] = "reference".into();
    }
    Ok(())
}

/// Lets a request to any path choose this `behaviour` of the service with the header `x-behaviour`.
pub(super) fn route_by_header(setup: &mut Setup, behaviour: &str) -> anyhow::Result<()> {
    let header = json!({ "name": "x-behaviour", "string_match": { "exact": behaviour } });
    let path = format!("/payments/{behaviour}");
    let rewrite = json!({ "pattern": { "regex": "^/.*" }, "substitution": path });
    let route = json!({
        "match": { "prefix": "/", "headers": [header] },
        "route": { "cluster": "payments", "timeout": "0s", "regex_rewrite": rewrite },
    });
    setup.inner.insert_before("- match:", &format!("- {route}"))?;
    Ok(())
}

/// A number below a million, as pages show it.
pub(super) fn shown(number: usize) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{thousands},{:03}", number % 1_000),
    }
}

fn base_of(flags: &'static [&'static str]) -> &'static str {
    let mut flags = flags.iter().skip_while(|flag| **flag != "--admin-base-path");
    flags.nth(1).copied().unwrap_or_default()
}

// === impl Visit ===

impl Visit {
    /// A user with this role, signed in at `path`.
    pub(super) async fn sign_in(
        &self,
        act: &Act<'_>,
        role: &str,
        path: &str,
    ) -> anyhow::Result<Rc<Seat>> {
        let seat = self.arrive(act, role, path).await?;
        seat.sign_in().await?;
        Ok(seat)
    }

    /// An operator with this name, signed in at `path`.
    pub(super) async fn sign_in_as_operator(
        &self,
        act: &Act<'_>,
        name: &str,
        path: &str,
    ) -> anyhow::Result<Rc<Seat>> {
        let token =
            act.stage.latchkey(&["token", "create", "--name", name, "--role", "operator"])?;
        let seat = self.arrive(act, "viewer", path).await?;
        seat.sign_in_with(token.trim()).await?;
        Ok(seat)
    }

    /// A user with this role at `path`, not yet signed in.
    pub(super) async fn arrive(
        &self,
        act: &Act<'_>,
        role: &str,
        path: &str,
    ) -> anyhow::Result<Rc<Seat>> {
        let token = self.token(act, role)?;
        let page = self.browser.page().await?;
        page.goto(&format!("{}{path}", self.url)).await?;
        let seat = Rc::new(Seat { page, token });
        self.seats.borrow_mut().push(Rc::clone(&seat));
        Ok(seat)
    }

    /// Another tab of the same user at `path`.
    pub(super) async fn tab(&self, seat: &Seat, path: &str) -> anyhow::Result<Rc<Seat>> {
        let page = self.browser.tab(seat).await?;
        page.goto(&format!("{}{path}", self.url)).await?;
        let tab = Rc::new(Seat { page, token: seat.token.clone() });
        self.seats.borrow_mut().push(Rc::clone(&tab));
        Ok(tab)
    }

    /// Creates a token, which must not appear in any address.
    pub(super) fn token(&self, act: &Act<'_>, role: &str) -> anyhow::Result<String> {
        let token = act.stage.token(role)?;
        self.keep_secret(&token);
        Ok(token)
    }

    /// Makes a request of `client` fail, so that its key is held.
    pub(super) async fn hold(
        &self,
        act: &Act<'_>,
        client: Client,
        book: &str,
        name: &str,
    ) -> anyhow::Result<()> {
        let request = held_once(book, name).client(client);
        check_status(&act.send(&request).await?, 500)?;
        check_problem(&act.send(&request).await?, 409, OUTCOME_UNKNOWN)?;
        self.keep_secret(name);
        Ok(())
    }

    /// Forbids `name` in all addresses.
    pub(super) fn keep_secret(&self, name: &str) {
        self.secrets.borrow_mut().push(name.to_owned());
    }

    /// Calls the API directly, as an operator.
    pub(super) async fn api(
        &self,
        act: &Act<'_>,
        token: &str,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let path = format!("{}/api/v1{path}", self.base);
        let request = match body {
            Some(body) => Request::post(&path).json(body),
            None => Request::new(Method::GET, &path),
        };
        let admin = act.stage.admin();
        let request = request.header("host", format!("127.0.0.1:{}", admin.port()));
        let bearer = format!("Bearer {token}");
        let answer: client::Response = request.header("authorization", bearer).send(admin).await?;
        Ok(answer.json())
    }

    /// Reads a client's key `name` from the API, as soon as the search index has it.
    pub(super) async fn find(
        &self,
        act: &Act<'_>,
        token: &str,
        client: &str,
        name: &str,
    ) -> anyhow::Result<Value> {
        let body = json!({ "client": client, "text": name });
        until("the search finds the key", async || {
            let found = self.api(act, token, "/keys/find", Some(&body)).await?;
            // Other keys may have `name` as their label.
            let key = found["keys"].as_array().into_iter().flatten().find(|key| key["key"] == name);
            key.cloned().with_context(|| format!("{name} of {client}: {found}")).map(Some)
        })
        .await
    }

    /// The identity of the key `name` of the first client.
    pub(super) async fn identity(
        &self,
        act: &Act<'_>,
        token: &str,
        name: &str,
    ) -> anyhow::Result<String> {
        let found = self.find(act, token, "acme", name).await?;
        Ok(found["identity"].as_str().context("no identity")?.to_owned())
    }

    /// The checks that every page must pass after every test.
    async fn has_left_nothing(&self) -> anyhow::Result<()> {
        let (seats, secrets) = (self.seats.take(), self.secrets.take());
        for seat in seats {
            let complaints = seat.complaints();
            ensure!(complaints.is_empty(), "a page complained: {complaints:#?}");
            let stored = "JSON.stringify([{ ...localStorage }, { ...sessionStorage }])";
            let stored = seat.evaluate(stored).await?.to_string();
            let (requests, address) = (seat.requests(), seat.address().await?);
            ensure!(!requests.is_empty(), "nothing was heard of any request");
            for url in requests.iter().chain([&address]) {
                // Chromium draws the icon of a field for times from such an address.
                let is_inline_icon = url.starts_with("data:image/svg+xml");
                ensure!(
                    url.starts_with(&self.url) || is_inline_icon,
                    "a page asked somebody else: {url}"
                );
            }
            let missing = |it: &&Response| it.status >= 400 && !it.url.contains("/api/v1/");
            let missing: Vec<_> = seat.responses().iter().filter(missing).cloned().collect();
            ensure!(missing.is_empty(), "parts of a page are missing: {missing:?}");
            for secret in &secrets {
                ensure!(!stored.contains(secret), "{secret} is stored: {stored}");
                let told = requests.iter().chain([&address]).find(|url| url.contains(secret));
                ensure!(told.is_none(), "{secret} is in an address: {told:?}");
            }
        }
        Ok(())
    }
}

/// A payment whose first execution has an unknown outcome.
pub(super) fn held_once(book: &str, name: &str) -> Request {
    pay(&format!("/{book}/flaky?status=500&times=1"), name)
}

// === impl Seat ===

impl Seat {
    /// Fills in the form.
    pub(super) async fn sign_in(&self) -> anyhow::Result<()> {
        self.sign_in_with(&self.token).await?;
        self.sees("nav[aria-label=Pages]").await
    }

    /// The same with another token, which may be wrong.
    pub(super) async fn sign_in_with(&self, token: &str) -> anyhow::Result<()> {
        self.fill("form input[name=token]", token).await?;
        self.click_named("button", "Sign in").await
    }

    /// Presses one key after the other.
    pub(super) async fn type_keys(&self, text: &str) -> anyhow::Result<()> {
        for key in text.chars() {
            self.press(key.encode_utf8(&mut [0; 4])).await?;
        }
        Ok(())
    }

    /// Goes to a tab, by way of the menu and without a reload.
    pub(super) async fn follow(&self, name: &str) -> anyhow::Result<()> {
        let section = match name {
            "Open keys" | "Settle from file" | "Stored errors" => "Keys",
            "Gateways" | "Audit log" | "Access" => "Admin",
            _ => "Traffic",
        };
        let tabs = "[...document.querySelectorAll('.tabs a')].map(it => it.innerText)";
        if self.evaluate(&format!("{tabs}.includes({})", json!(name))).await? == false {
            self.click_named("nav[aria-label=Pages] a > span:first-of-type", section).await?;
        }
        self.click_named(".tabs a", name).await?;
        self.sees_named("#heading", name).await
    }

    /// Opens the page of the key `name`, and there the dialog of an action.
    pub(super) async fn opens(
        &self,
        act: &Act<'_>,
        visit: &Visit,
        name: &str,
        action: &str,
    ) -> anyhow::Result<()> {
        let identity = visit.identity(act, &self.token, name).await?;
        self.goto(&format!("{}/keys/{identity}", visit.url)).await?;
        if action == "forget" {
            self.click("#details summary").await?;
        }
        self.click(&format!("button[data-act={action}]")).await?;
        self.sees("dialog[open] .preview").await
    }

    /// Waits until the page says that it is live.
    pub(super) async fn is_live(&self) -> anyhow::Result<()> {
        self.sees(".status .live.on").await
    }

    /// Waits until the list has this many keys.
    pub(super) async fn lists(&self, number: usize) -> anyhow::Result<()> {
        let rows = "document.querySelectorAll('#keys tbody tr').length";
        self.until(&format!("{number} keys are listed"), &format!("{rows} === {number}")).await?;
        Ok(())
    }

    /// Gives a reason in the dialog that is open, and presses the button `name`.
    pub(super) async fn submit(&self, reason: &str, name: &str) -> anyhow::Result<()> {
        let button = format!(
            "[...document.querySelectorAll('dialog[open] button')]\
             .find(it => it.innerText === {})?.disabled",
            json!(name)
        );
        ensure!(self.evaluate(&button).await? == true, "{name} can be pressed without a reason");
        self.fill("dialog[open] input[list=reasons]", reason).await?;
        self.click_named("dialog[open] button", name).await
    }

    /// The outcomes in the dialog or above the list, by identity.
    pub(super) async fn outcomes(&self) -> anyhow::Result<Value> {
        self.sees(".outcome").await?;
        let all = "[...document.querySelectorAll('.outcome a[data-identity]')]\
                   .map(it => [it.dataset.identity, it.closest('.outcome').dataset.outcome])";
        self.evaluate(&format!("Object.fromEntries({all})")).await
    }

    /// Closes the dialog.
    pub(super) async fn close(&self) -> anyhow::Result<()> {
        self.click_named("dialog[open] button", "Close").await?;
        self.has_no_dialog().await
    }

    /// Waits until no dialog is open.
    pub(super) async fn has_no_dialog(&self) -> anyhow::Result<()> {
        self.until("no dialog is open", "!document.querySelector('dialog[open]')").await.map(drop)
    }
}

impl Deref for Seat {
    type Target = Page;

    fn deref(&self) -> &Page {
        &self.page
    }
}
