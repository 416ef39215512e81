//! The Debian package: an `ar` archive of two tar archives.
//!
//! The `ar` and `tar` crates write the formats. `cargo-deb` would be one more tool to pin and install.

use crate::archive::{Tree, gzip};
use crate::{VERSION, architecture, source};

/// Makes it.
pub(crate) fn package(
    server: Vec<u8>,
    filter: Vec<u8>,
    manual: &Tree,
    time: u64,
) -> anyhow::Result<Vec<u8>> {
    let size = (server.len() + filter.len()).div_ceil(1024);
    let glibc = glibc_minor(&server);
    let mut files = Tree::default();
    files.extend(manual);
    files.program("usr/bin/latchkey", server);
    files.file("usr/share/latchkey/latchkey_plugin.wasm", filter);
    files.file("usr/share/doc/latchkey/copyright", source("LICENSE")?);
    files.file(
        "usr/lib/systemd/system/latchkey.service",
        source("deploy/systemd/latchkey.service")?,
    );
    files.folder("etc/latchkey");
    files.file("usr/share/latchkey/server.toml", source("deploy/systemd/server.toml")?);

    let control = format!(
        "Package: latchkey
Version: {VERSION}
Architecture: {}
Maintainer: Latchkey maintainers
Installed-Size: {size}
Depends: libc6 (>= 2.{glibc}), libgcc-s1, passwd
Recommends: ca-certificates
Section: net
Priority: optional
Description: makes unsafe HTTP requests safe to retry, at the gateway
 The server that keeps the state, and the filter that Envoy loads.
 The manual is in /usr/share/doc/latchkey/html, and the server shows it at /docs.
",
        architecture()?
    );
    let mut about = Tree::default();
    about.file("control", control);
    for script in ["preinst", "postinst", "prerm", "postrm"] {
        about.program(script, source(&format!("xtask/dist/debian/{script}.sh"))?);
    }

    let parts = [
        ("debian-binary", b"2.0\n".to_vec()),
        ("control.tar.gz", gzip(&about.tar(time)?)?),
        ("data.tar.gz", gzip(&files.tar(time)?)?),
    ];
    let mut package = ar::Builder::new(Vec::new());
    for (name, bytes) in parts {
        let mut header = ar::Header::new(name.into(), bytes.len() as u64);
        header.set_mode(0o100_644);
        header.set_mtime(time);
        package.append(&header, &bytes[..])?;
    }
    Ok(package.into_inner()?)
}

/// The newest glibc 2 that a program's symbols name. It depends on the system that built it.
fn glibc_minor(program: &[u8]) -> u32 {
    let versions = program.split(|byte| *byte == 0).filter_map(|it| it.strip_prefix(b"GLIBC_2."));
    versions.filter_map(|it| str::from_utf8(it).ok()?.parse().ok()).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_package_needs_the_newest_glibc_that_the_program_names() {
        let symbols = b"\0GLIBC_2.2.5\0GLIBC_2.39\0GLIBC_2.9\0GLIBC_PRIVATE\0";
        assert_eq!(super::glibc_minor(symbols), 39);
    }
}
