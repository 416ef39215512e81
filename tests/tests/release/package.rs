//! The Debian package.

use std::process::Command;

use latchkey_tests::manual;

use crate::{can_run, file, output};

#[test]
fn the_package_and_the_manual_have_the_pages_that_messages_name() -> anyhow::Result<()> {
    let mut lists = vec![output(Command::new("tar").arg("-tf").arg(file("latchkey-manual", "")?))?];
    if can_run(&["dpkg-deb", "--version"], "the Debian package") {
        lists.push(output(Command::new("dpkg-deb").arg("-c").arg(file("latchkey", ".deb")?))?);
    }
    for (page, _) in manual::pages()? {
        let path = format!("usr/share/doc/latchkey/{}", page.strip_prefix(manual::ROOT)?.display());
        assert!(lists.iter().all(|it| it.contains(&path)), "{path} is missing");
    }
    assert!(lists.iter().all(|it| it.contains("usr/share/doc/latchkey/html/index.html")));
    Ok(())
}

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
