//! Libraries of large APIs understand which of the gateway's errors are final.

use std::process::Command;

use anyhow::ensure;
use latchkey_tests::scenario::play;

pub(crate) mod front;
pub(crate) mod tools;

use front::Front;
use tools::output;

/// Writes the program to a file, runs it with `command`, and returns what it prints.
async fn run(
    command: fn() -> anyhow::Result<Command>,
    file: &str,
    text: &str,
    front: &Front,
) -> anyhow::Result<String> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join(file);
    let text = text.replace("https://api.example.com", &format!("http://{}", front.address));
    std::fs::write(&file, text)?;
    let run = move || output(command()?.arg(&file));
    let printed = tokio::task::spawn_blocking(run).await?;
    drop(folder);
    printed
}

/// Has each library send a payment whose outcome stays unknown: the service sends half a response, and
/// the rule holds the key.
async fn check_libraries_give_up(
    command: fn() -> anyhow::Result<Command>,
    (file, text): (&str, &str),
    libraries: &[&str],
) {
    play(
        |_| Ok(()),
        async |act| {
            for library in libraries {
                let path = "/payments/answer?bytes=100&cut=true";
                let front = Front::start(act.gateway(), path, "").await?;
                let text = text.replace("LIBRARY", library);
                let printed = run(command, file, &text, &front).await?;
                ensure!(printed.starts_with("error:"), "{library} takes an error for a success");
                let attempts = front.attempts();
                let has_one_key = attempts.iter().all(|it| it.key == attempts[0].key);
                let first_final = attempts.iter().position(|it| it.is_final);
                let last = attempts.len().checked_sub(1);
                ensure!(
                    has_one_key && last.is_some() && first_final == last,
                    "{library}: {printed}: {attempts:?}"
                );
            }
            Ok(())
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn python_libraries_give_up_after_a_final_error() {
    let program = ("pay.py", include_str!("libraries.py"));
    let libraries = ["stripe", "increase", "modern_treasury", "openai", "anthropic"];
    check_libraries_give_up(tools::python, program, &libraries).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn javascript_libraries_give_up_after_a_final_error() {
    let program = ("pay.cjs", include_str!("libraries.cjs"));
    check_libraries_give_up(tools::node, program, &["stripe", "openai"]).await;
}
