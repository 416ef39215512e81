//! `--help` explains a command, and does not run it.

use std::process::Command;

fn printed(arguments: &[&str]) -> String {
    // Without a path, a command that builds or downloads fails.
    let mut xtask = Command::new(env!("CARGO_BIN_EXE_xtask"));
    let output = xtask.args(arguments).env_clear().env("PATH", "").output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn each_command_has_its_own_help() {
    let all = printed(&["--help"]);
    let commands =
        all.lines().filter_map(|it| it.strip_prefix("  cargo xtask ")?.split(' ').next());
    let commands: Vec<_> = commands.collect();
    assert!(commands.contains(&"demo") && commands.contains(&"test"), "{all}");
    for command in commands {
        for arguments in [[command, "--help"], [command, "-h"], ["help", command]] {
            let help = printed(&arguments);
            assert!(help.starts_with(&format!("  cargo xtask {command}")), "{help}");
        }
    }
}
