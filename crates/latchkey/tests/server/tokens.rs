//! The token file of a running server.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use latchkey_harness::latchkey::Home;
use latchkey_harness::wait::eventually;

const OLD: &str = "authorization: Bearer 0123456789abcdef-old";
const NEW: &str = "authorization: Bearer 0123456789abcdef-new";

#[test]
fn a_store_that_others_can_read_is_logged() {
    let home = Home::default();
    let file = home.path("state.sqlite");
    let flags = ["--data-dir", file.parent().unwrap().to_str().unwrap()];
    drop(home.serve(&flags, &[]));
    std::fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    let server = home.serve(&flags, &[]);
    eventually("the server warns that others can read the store", || {
        server.log().contains("other users can read this secret").then_some(())
    });
}

#[test]
fn a_changed_token_file_counts_without_a_restart() {
    let home = Home::default();
    let file = home.path("tokens");
    std::fs::write(&file, "0123456789abcdef-old").unwrap();
    std::fs::set_permissions(&file, Permissions::from_mode(0o604)).unwrap();
    let server = home.serve(&["--token-file", file.to_str().unwrap()], &[]);
    let status = |token| server.batch(&[token], &[]).status;
    assert_eq!((status(OLD), status(NEW)), (200, 401));
    eventually("the server warns that others can read the file", || {
        server.log().contains("other users can read this secret").then_some(())
    });
    std::fs::write(&file, "short").unwrap();
    eventually("the server logs the invalid file", || {
        server.log().contains("the old content stays in use").then_some(())
    });
    assert_eq!(status(OLD), 200);
    std::fs::write(&file, "0123456789abcdef-old expires=2020-01-01\n0123456789abcdef-new").unwrap();
    eventually("the new token is valid", || (status(NEW) == 200).then_some(()));
    assert_eq!((status(OLD), status(OLD)), (401, 401));
    let log = server.stop().log;
    assert_eq!(log.matches("it has expired").count(), 1, "{log}");
}
