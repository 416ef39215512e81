//! Accessibility checks of each page, in both colour schemes and on a phone, and screenshots on request.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use latchkey_tests::bench::Filler;
use latchkey_tests::browser::{Page, Scheme};
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{Act, Later, check_status, pay};
use latchkey_tests::tools::axe;
use latchkey_tests::wait::until;
use serde_json::Value;

use super::stand::{Seat, Visit, prove};

/// Names a folder for screenshots. Without it, none are taken.
const FOLDER_VARIABLE: &str = "LATCHKEY_SCREENSHOTS";

/// A phone, a desktop and a wall display, in CSS pixels.
const NARROW: (u32, u32) = (360, 740);
const USUAL: (u32, u32) = (1_280, 800);
const WIDE: (u32, u32) = (2_560, 1_300);

/// A common laptop and phone. They only get screenshots.
const FOR_REVIEW: [(u32, u32); 2] = [(1_440, 900), (390, 844)];

/// The most findings of one kind that are shown for a page.
const FOUND_SHOWN: usize = 3;

/// The findings of axe with their elements, and the number of rules that passed.
const RUN_AXE: &str = "axe.run(document, { preload: false }).then(told => \
    [told.passes.length, told.violations.map(it => it.id + ': ' + it.help + '\\n' + it.nodes.slice(0, 5).map(node => \
    '  ' + node.target.join(' ') + ' ' + node.html.slice(0, 200) + ' ' + \
    (node.any[0]?.message ?? node.failureSummary)).join('\\n'))])";

/// What sticks out of the window, or of the column with the links.
const STICKS_OUT: &str = "(() => {
    const beyond = (parent, edge) => [...document.querySelectorAll(parent + ' *')].filter(it =>
        it.getBoundingClientRect().right > edge + 1 && it.checkVisibility()
        && !it.closest('.table-scroll, .hidden'));
    const side = document.querySelector('.side')?.getBoundingClientRect().right ?? innerWidth;
    const wide = document.documentElement.scrollWidth > innerWidth;
    const all = [...(wide ? beyond('main', innerWidth) : []), ...beyond('.side', side)];
    return wide && !all.length ? ['something'] : all.map(it => it.outerHTML.slice(0, 160));
})()";

/// Tables that hide a column on a laptop's screen.
const SCROLLS: &str = "[...document.querySelectorAll('.table-scroll')].filter(it =>
    innerWidth >= 1400 && it.scrollWidth > it.clientWidth + 1).map(it => it.outerHTML.slice(0, 160))";

/// Text in a chart that is too small to read.
const SMALL: &str = "[...document.querySelectorAll('figure.chart svg text')].filter(it =>
    it.getScreenCTM().a * parseFloat(getComputedStyle(it).fontSize) < 9).map(it => it.outerHTML)";

const FLAGS: [&str; 2] = ["--admin-environment", "staging"];

const PAGES: [(&str, &str); 16] = [
    ("overview", "/"),
    ("in-flight", "/in-flight"),
    ("in-flight-no-match", "/in-flight?rule=none"),
    (
        "in-flight-filtered",
        "/in-flight?method=POST&status=500&from_us=1700000000000000&age_min_s=0",
    ),
    ("duplicates", "/duplicates"),
    ("conflicts", "/conflicts"),
    ("traffic", "/traffic"),
    ("outages", "/outages"),
    ("stored-errors", "/stored-errors"),
    ("clients", "/clients"),
    ("missed", "/missed"),
    ("budgets", "/budgets"),
    ("gateways", "/gateways"),
    ("audit", "/audit"),
    ("access", "/access"),
    ("no-such-page", "/nothing"),
];

/// Looks at pages.
struct Looker<'a> {
    seat: &'a Page,
    folder: Option<PathBuf>,
    axe: String,
    wrong: Vec<String>,
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_is_accessible_on_every_screen() {
    prove(&FLAGS, async |act, visit| {
        let _running = busy(act, visit).await?;
        let seat = visit.arrive(act, "operator", "/").await?;
        let mut looker = Looker { seat: &seat, folder: folder()?, axe: axe()?, wrong: Vec::new() };
        seat.sees("form input[name=token]").await?;
        looker.look("sign-in").await?;
        seat.sign_in().await?;
        counted(act, visit, &seat).await?;
        for (name, path) in PAGES {
            seat.goto(&format!("{}{path}", visit.url)).await?;
            looker.look(name).await.with_context(|| name.to_owned())?;
        }
        for (name, key) in [("key-held", "held-one"), ("key-completed", "paid-one")] {
            let identity = visit.identity(act, &seat.token, key).await?;
            seat.goto(&format!("{}/keys/{identity}", visit.url)).await?;
            looker.look(name).await.with_context(|| name.to_owned())?;
        }
        dialogs(act, visit, &seat, &mut looker).await?;
        ensure!(looker.wrong.is_empty(), "{}", looker.wrong.join("\n"));
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "for a review of the design: run it with LATCHKEY_SCREENSHOTS"]
async fn pictures_of_every_page_are_readable_without_keys_and_with_thousands() {
    prove(&FLAGS, async |act, visit| {
        let (seat, mut filler) =
            (visit.sign_in(act, "operator", "/").await?, Filler::new(act.stage.server.address()));
        for (state, thousands) in [("empty", 0), ("full", 5)] {
            for _ in 0..thousands {
                filler.leave_open(1_000).await?;
            }
            for (name, path) in PAGES.into_iter().chain([("settle", "/settle")]) {
                seat.goto(&format!("{}{path}", visit.url)).await?;
                is_readable(&seat, &format!("{state}-{name}")).await?;
            }
        }
        Ok(())
    })
    .await;
}

/// The same checks for what `seat` shows now.
pub(super) async fn is_readable(seat: &Page, name: &str) -> anyhow::Result<()> {
    let mut looker = Looker { seat, folder: folder()?, axe: axe()?, wrong: Vec::new() };
    looker.look(name).await?;
    ensure!(looker.wrong.is_empty(), "{}", looker.wrong.join("\n"));
    Ok(())
}

/// Begins a payment that runs until its time is over.
async fn run(act: &Act<'_>, visit: &Visit, name: &str) -> anyhow::Result<Later> {
    visit.keep_secret(name);
    let request = pay("/orders/on-approval", name);
    let later = act.send_for_later(&request);
    act.begun(name, 1).await?;
    check_status(&act.send(&request).await?, 409)?;
    Ok(later)
}

/// Sends traffic, so that every page has data.
async fn busy(act: &Act<'_>, visit: &Visit) -> anyhow::Result<Later> {
    for name in ["paid-one", "paid-two", "paid-three"] {
        for status in [201, 201] {
            check_status(&act.send(&pay("/payments", name)).await?, status)?;
        }
        let other = pay("/payments", name).bytes("another order");
        check_status(&act.send(&other).await?, 422)?;
        let globex = pay("/orders", name).client(Client::Globex);
        check_status(&act.send(&globex).await?, 201)?;
        visit.keep_secret(name);
    }
    let again = pay("/orders/flaky?status=503&times=1", "again");
    let first = act.send(&again).await?;
    check_status(&act.retry(&again, &first).await?, 201)?;
    visit.hold(act, Client::Acme, "payments", "held-one").await?;
    visit.hold(act, Client::Globex, "direct", "held-two").await?;
    let token = visit.token(act, "operator")?;
    let key = visit.find(act, &token, "globex", "held-two").await?;
    let seen = serde_json::json!({ "fence": key["fence"], "revision": key["revision"] });
    let body = serde_json::json!({ "seen": seen, "reason": "not in the ledger", "force": false });
    let path = format!("/keys/{}/release", key["identity"].as_str().context("no identity")?);
    visit.api(act, &token, &path, Some(&body)).await?;
    visit.hold(act, Client::Globex, "direct", "held-three").await?;
    run(act, visit, "running").await
}

/// Waits until statistics have all of it.
async fn counted(act: &Act<'_>, visit: &Visit, seat: &Seat) -> anyhow::Result<()> {
    until("it is counted", async || {
        let told = visit.api(act, &seat.token, "/statistics?by=client", None).await?;
        let rules = told["wholes"].as_array().map_or(0, Vec::len);
        Ok((rules >= 4).then_some(()))
    })
    .await
}

/// Looks at the dialogs.
async fn dialogs(
    act: &Act<'_>,
    visit: &Visit,
    seat: &Seat,
    looker: &mut Looker<'_>,
) -> anyhow::Result<()> {
    let _running = run(act, visit, "running-too").await?;
    for (name, act_of, key) in [
        // First, because the running payment times out.
        ("dialog-force", "release", "running-too"),
        ("dialog-release", "release", "held-one"),
        ("dialog-resolve", "resolve", "held-one"),
    ] {
        seat.opens(act, visit, key, act_of).await?;
        looker.look(name).await?;
    }
    for (name, key) in [("dialog-find", "/"), ("dialog-help", "?")] {
        seat.goto(&format!("{}/in-flight", visit.url)).await?;
        seat.is_live().await?;
        seat.press(key).await?;
        seat.sees("dialog[open] #dialog-title").await?;
        looker.look(name).await?;
    }
    seat.press("Escape").await?;
    seat.has_no_dialog().await?;
    seat.click("#keys thead input[type=checkbox]").await?;
    seat.click_named(".selection-bar button", "Release\u{2026}").await?;
    seat.sees("dialog[open] .preview").await?;
    looker.look("dialog-bulk").await?;
    seat.submit("not in the ledger", &button(seat).await?).await?;
    seat.outcomes().await?;
    seat.has_no_dialog().await?;
    looker.look("in-flight-result").await?;

    visit.hold(act, Client::Acme, "payments", "held-four").await?;
    seat.opens(act, visit, "held-four", "release").await?;
    seat.submit("not in the ledger", "Release").await?;
    seat.outcomes().await?;
    looker.look("dialog-outcomes").await?;
    seat.close().await
}

/// The label of the button that confirms.
async fn button(seat: &Seat) -> anyhow::Result<String> {
    seat.text("dialog[open] button[type=submit]").await
}

fn folder() -> anyhow::Result<Option<PathBuf>> {
    let folder = std::env::var_os(FOLDER_VARIABLE).filter(|it| !it.is_empty()).map(PathBuf::from);
    folder.iter().try_for_each(std::fs::create_dir_all)?;
    Ok(folder)
}

// === impl Looker ===

impl Looker<'_> {
    /// Looks at the page as it is, in both schemes and all sizes.
    async fn look(&mut self, name: &str) -> anyhow::Result<()> {
        self.seat.prefers(Scheme::Light).await?;
        self.seat.sees("#heading").await?;
        self.seat.until("it is drawn", "!document.querySelector('.waiting, .live.waits')").await?;
        for scheme in [Scheme::Light, Scheme::Dark] {
            self.seat.prefers(scheme).await?;
            self.at(USUAL, &format!("{name}-{}", scheme.name())).await?;
        }
        self.seat.prefers(Scheme::Light).await?;
        self.at(NARROW, &format!("{name}-narrow")).await?;
        if let Some(folder) = &self.folder {
            for scheme in [Scheme::Dark, Scheme::Light] {
                self.seat.prefers(scheme).await?;
                for (width, height) in FOR_REVIEW {
                    self.seat.size(width, height).await?;
                    let file = format!("{name}-{width}-{}.png", scheme.name());
                    self.seat.screenshot(&folder.join(file)).await?;
                }
            }
        }
        self.seat.size(WIDE.0, WIDE.1).await?;
        self.fits(&format!("{name}-wide")).await?;
        self.seat.size(USUAL.0, USUAL.1).await
    }

    async fn at(&mut self, (width, height): (u32, u32), name: &str) -> anyhow::Result<()> {
        self.seat.size(width, height).await?;
        // Waits until the page is redrawn.
        let drawn = "new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))";
        self.seat.evaluate(drawn).await?;
        if let Some(folder) = &self.folder {
            self.seat.screenshot(&folder.join(format!("{name}.png"))).await?;
        }
        self.fits(name).await?;
        if self.seat.evaluate("typeof axe").await? == "undefined" {
            self.seat.evaluate(&self.axe).await?;
        }
        let told = self.seat.evaluate(RUN_AXE).await?;
        ensure!(told[0].as_u64().is_some_and(|kept| kept > 10), "axe has looked at nothing");
        let found = told[1].as_array().into_iter().flatten().filter_map(Value::as_str);
        self.wrong.extend(found.map(|found| format!("{name}: {found}")));
        Ok(())
    }

    /// Whether everything has its place, and can be read.
    async fn fits(&mut self, name: &str) -> anyhow::Result<()> {
        for (what, look) in
            [("sticks out", STICKS_OUT), ("is too small", SMALL), ("hides a column", SCROLLS)]
        {
            let found = self.seat.evaluate(look).await?;
            let found = found.as_array().into_iter().flatten().take(FOUND_SHOWN);
            self.wrong.extend(found.map(|it| format!("{name}: {it} {what}")));
        }
        Ok(())
    }
}
