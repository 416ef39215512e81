//! A server whose `secret_file` changes while it runs.

use latchkey_admin_api::Integrity::Intact;
use latchkey_admin_api::{AuditLog, GatewaySecrets, SecretFile};
use latchkey_api::audit::Action;

use crate::history::{History, SECRET};

#[tokio::test]
async fn the_last_secret_signs_while_the_file_is_missing_empty_or_no_text() {
    let mut history = History::start().await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("secret");
    std::fs::write(&path, SECRET).unwrap();
    let secrets = GatewaySecrets::File(SecretFile::open(path.clone()));
    let log = AuditLog::new(history.driver.clone(), secrets.clone());
    let entries = [history.entry(Action::Release)];

    std::fs::remove_file(&path).unwrap();
    log.append(&entries).await.unwrap();
    for content in [&b""[..], b" \n", b"\xff\xfe"] {
        std::fs::write(&path, content).unwrap();
        log.append(&entries).await.unwrap();
    }
    let verified = history.verify(None).await;
    assert_eq!((verified.result, verified.entries), (Intact, 4));

    history.secrets = format!("the-new-secret {SECRET}");
    std::fs::write(&path, &history.secrets).unwrap();
    assert_eq!(secrets.read().await.unwrap(), history.secrets);
    std::fs::remove_file(&path).unwrap();
    assert_eq!(secrets.read().await.unwrap(), history.secrets);
}

#[tokio::test]
async fn a_running_server_signs_the_log_again_with_the_secrets_that_its_file_has_now() {
    let mut history = History::of_days(3).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, SECRET).unwrap();
    let secrets = GatewaySecrets::File(SecretFile::open(file.path().to_owned()));
    let log = AuditLog::new(history.driver.clone(), secrets);
    assert_eq!(log.sign_again().await, Ok(0));
    std::fs::write(&file, format!("the-new-secret {SECRET}")).unwrap();
    log.sign_again().await.unwrap();
    history.secrets = "the-new-secret".to_owned();
    assert_eq!(history.findings().await, (Intact, vec![]));
}
