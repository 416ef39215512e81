//! Two gateways with one store. Each can get another version while it runs.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::sync::Arc;

use hyper::Method;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::{DEADLINE, until};
use tempfile::NamedTempFile;

use crate::identities::{Identity, Proof, stand_before};
use crate::ledger::Ledger;
use crate::version::Version;

const TOKEN: &str = "a-token-for-all-namespaces-0123456789";
const DEMO_TOKEN: &str = "a-token-for-one-namespace-0123456789";

pub(crate) struct Fleet {
    pub(crate) stage: Stage,
    pub(crate) ledger: Arc<Ledger>,
    versions: [RefCell<Version>; 2],
    /// Each gateway's setup with TLS, and the proxy that has the client's certificate.
    with_tls: Vec<(Setup, SocketAddr)>,
    serial: Cell<u64>,
    viewer: String,
    _tokens: NamedTempFile,
}

impl Fleet {
    pub(crate) async fn start() -> anyhow::Result<Self> {
        let (ledger, service) = Ledger::start().await?;
        let tokens = NamedTempFile::new()?;
        std::fs::write(&tokens, format!("{TOKEN}\n{DEMO_TOKEN} namespace=demo\n"))?;
        let flags = vec![&*format!("--token-file={}", tokens.path().display()).leak()].leak();
        let options = Options { gateways: 2, flags, ..Options::on(StoreKind::Sqlite) };
        let with_tls = RefCell::new(Vec::new());
        let stage = Stage::start_with(options, |setup| {
            prepare(setup, service)?;
            let client = [Identity::new("acme", Proof::Uris(&["spiffe://example/acme"]))];
            let mut tls = setup.clone();
            tls.folder.push(setup.address.port().to_string());
            std::fs::create_dir(&tls.folder)?;
            stand_before(&mut tls, &client)?;
            setup.inner = tls.inner.clone();
            with_tls.borrow_mut().push((tls, client[0].proxy));
            Ok(())
        })
        .await?;
        let (viewer, with_tls) = (stage.token("viewer")?, with_tls.into_inner());
        let (versions, serial) = Default::default();
        Ok(Self { stage, ledger, versions, with_tls, serial, viewer, _tokens: tokens })
    }

    /// A name that was not used before.
    pub(crate) fn name(&self, kind: &str) -> String {
        format!("payment-{}-{kind}", self.serial.replace(self.serial.get() + 1))
    }

    fn address(&self, at: usize, version: &Version) -> SocketAddr {
        let (setup, proxy) = &self.with_tls[at];
        if version.envoy["tls"] == true { *proxy } else { setup.address }
    }

    /// Replaces a gateway's listener, and waits until new connections get it.
    pub(crate) async fn push(&self, at: usize, version: &Version) -> anyhow::Result<()> {
        if *self.versions[at].borrow() == *version {
            return Ok(());
        }
        let marker = self.name("file");
        self.stage.gateways()[at].push_with(|setup| {
            if version.envoy["tls"] == true {
                setup.clone_from(&self.with_tls[at].0);
            }
            configure(setup, version, &marker)
        })?;
        let ask = Request::new(Method::GET, "/file");
        until("the gateway has the file", async || {
            Ok((ask.send(self.address(at, version)).await?.body == marker).then_some(()))
        })
        .await
        .map_err(|error| self.stage.explain(error))?;
        self.versions[at].replace(version.clone());
        Ok(())
    }

    /// Sends a payment as the clients of this gateway's version do, and says what it got.
    pub(crate) async fn send(&self, at: usize, name: &str) -> anyhow::Result<String> {
        let response = self.exchange(at, name).await?;
        // A rule for events only confirms what another kind of rule has stored.
        let is_for_events = self.versions[at].borrow().file["rules"][0]["source"].is_string();
        let is_confirmation = is_for_events && response.is_replayed() && response.body.is_empty();
        let has_result = response.body == name || (is_confirmation && response.status == 201);
        Ok(match (has_result, response.is_replayed()) {
            (true, true) => "replay".to_owned(),
            (true, false) if self.ledger.is_next_attempt(name) => "next attempt".to_owned(),
            (true, false) => "runs".to_owned(),
            (false, _) => crate::errors::name(&response)?,
        })
    }

    pub(crate) fn exchange(
        &self,
        at: usize,
        name: &str,
    ) -> impl Future<Output = anyhow::Result<Response>> + use<> {
        let version = self.versions[at].borrow();
        let (request, to) = (version.request(name), self.address(at, &version));
        async move { request.send(to).await }
    }

    /// Waits until the first gateway, which observes, has reported its requests so far.
    pub(crate) async fn reported(&self) -> anyhow::Result<()> {
        // Reports keep their order, and the server lists a request without a key.
        let last = self.name("last");
        let request = self.versions[0].borrow().request(&last).without_key();
        request.header("x-request-id", &last).send(self.stage.gateway()).await?;
        let admin = self.stage.admin();
        let ask = Request::new(Method::GET, "/api/v1/observations")
            .header("host", admin.to_string())
            .header("authorization", format!("Bearer {}", self.viewer));
        until("the gateway has reported", async || {
            Ok(ask.send(admin).await?.json().to_string().contains(&last).then_some(()))
        })
        .await
    }
}

fn prepare(setup: &mut Setup, service: SocketAddr) -> anyhow::Result<()> {
    // With one worker, one response proves that a file is in use.
    (setup.workers, setup.dynamic_listeners) = (1, true);
    setup.drain_s = DEADLINE.as_secs().try_into()?;
    setup.filter = Version::new(&[]).file;
    let variables = format!(
        "environment_variables: {{ key_values: {{ TOKEN: {TOKEN}, DEMO_TOKEN: {DEMO_TOKEN}, \
         SECRET_2: fedcba98765432100123456789abcdef }},"
    );
    setup.ingress.replace("environment_variables: {", &variables)?;
    // Both API keys belong to one client.
    setup.ingress.replace("client: globex", "client: acme")?;
    setup.ingress.replace("route: { cluster: payments", "route: { cluster: scripted")?;
    setup.inner.replace("route: { cluster: payments", "route: { timeout: 0s, cluster: scripted")?;
    let cluster = include_str!("../../src/scripted/cluster.yaml");
    let cluster = cluster.replace("PORT", &service.port().to_string());
    setup.inner.insert_before("- name: payments", &cluster)
}

fn configure(setup: &mut Setup, version: &Version, marker: &str) -> anyhow::Result<()> {
    setup.filter = version.file.clone();
    if version.envoy["jwt"] == true {
        let keys = crate::jwt::key_set().to_string();
        let filter = include_str!("../gateway/keys/clients/jwt_authn.yaml").replace("JWKS", &keys);
        setup.ingress.insert_before("- name: latchkey", &filter)?;
    }
    for (from, to) in version.envoy["replace"].as_object().into_iter().flatten() {
        setup.ingress.replace(from, to.as_str().unwrap())?;
    }
    let response = format!("{{ status: 200, body: {{ inline_string: {marker} }} }}");
    let route = format!("- {{ match: {{ path: /file }}, direct_response: {response} }}");
    setup.ingress.insert_before("- match: { prefix: \"/\" }", &route)
}
