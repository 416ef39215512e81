//! The Debian package.

use std::process::Command;

use crate::{can_run, file, output};

#[test]
fn the_debian_package_has_a_service_that_systemd_understands() -> anyhow::Result<()> {
    if !can_run(&["dpkg-deb", "--version"], "the Debian package") {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let package = file("latchkey", ".deb")?;
    let fields = output(Command::new("dpkg-deb").arg("--field").arg(&package))?;
    assert!(fields.starts_with("Package: latchkey\n"), "{fields}");
    output(Command::new("dpkg-deb").arg("--extract").arg(package).arg(folder.path()))?;
    let version = output(Command::new(folder.path().join("usr/bin/latchkey")).arg("--version"))?;
    let without_commit = version.trim_end().split('+').next().unwrap_or_default();
    assert_eq!(without_commit, format!("latchkey {}", crate::VERSION));
    let symbols =
        output(Command::new("readelf").arg("-V").arg(folder.path().join("usr/bin/latchkey")))?;
    let minors = symbols.split_whitespace().filter_map(|it| it.strip_prefix("GLIBC_2."));
    let newest = minors.filter_map(|it| it.parse::<u32>().ok()).max().unwrap();
    assert!(fields.contains(&format!("libc6 (>= 2.{newest})")), "{fields}");
    if can_run(&["systemd-analyze", "--version"], "the systemd unit") {
        let unit =
            std::fs::read_to_string(folder.path().join("usr/lib/systemd/system/latchkey.service"))?;
        let program = folder.path().join("usr/bin/latchkey").display().to_string();
        let installed = folder.path().join("latchkey.service");
        std::fs::write(&installed, unit.replace("/usr/bin/latchkey", &program))?;
        output(Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(installed))?;
    }
    Ok(())
}
