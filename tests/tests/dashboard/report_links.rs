//! Creating a link to a client's report.

use anyhow::ensure;
use latchkey_tests::client::Client;

use super::settlements::is_in_window;
use super::stand::prove;

#[tokio::test(flavor = "multi_thread")]
async fn a_link_needs_a_known_client_and_is_only_shown_with_its_own_language() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "held-one").await?;
        let anna = visit.sign_in(act, "operator", "/clients?client=acne").await?;
        anna.sees(".report").await?;
        ensure!(anna.count("form.acknowledge button:enabled").await? == 0, "a typo gets a link");

        anna.goto(&format!("{}/clients?client=acme", visit.url)).await?;
        anna.sees(".report h3").await?;
        anna.fill("input[list=link-reasons]", "ticket 4711").await?;
        anna.click_named("button", "Create link").await?;
        anna.sees("#link code").await?;
        is_in_window(&anna, "#link").await?;
        let link = anna.text("#link code").await?;

        let language = "select[aria-label='Language of the code']";
        anna.choose(language, "go").await?;
        anna.sees_text("#link-result", "Your last link shows another language").await?;
        ensure!(anna.count("#link").await? == 0, "the link with Python is offered for Go");
        anna.choose(language, "python").await?;
        anna.sees_named("#link code", &link).await
    })
    .await;
}
