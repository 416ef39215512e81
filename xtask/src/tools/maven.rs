//! Downloads from Maven Central. Maven rejects each file without a pinned hash, also of a plugin.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::folder::{filled, pins, step, write};
use super::{conda, java};
use crate::{Outcome, fail};

const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies";
const HASHES: &str = "-Daether.trustedChecksumsSource.summaryFile";
const CHECK: &str = "-Daether.artifactResolver.postProcessor.trustedChecksums";

/// The authorities that a Debian or Ubuntu trusts. A downloaded Java knows only the public ones.
const AUTHORITIES: &str = "/etc/ssl/certs/java/cacerts";

/// The folder with the libraries of `NAME.maven/pom.xml`.
pub(super) fn jars(name: &str) -> Outcome<PathBuf> {
    let pom = pins(&format!("{name}.maven/pom.xml"))?;
    let hashes = pins(&format!("{name}.maven/checksums.sha256"))?;

    let folder = filled(name, "Maven Central", &format!("{pom}{hashes}"), |folder| {
        write(&folder.join("pom.xml"), &pom)?;
        write(&folder.join("checksums.sha256"), &hashes)?;

        let mut maven = maven()?;
        maven.current_dir(folder).args(["--quiet", "--batch-mode", COPY]);
        maven.args(["-Dmaven.repo.local=repository", "-DoutputDirectory=jars"]);
        maven.args([
            format!("{HASHES}=true"),
            format!("{HASHES}.basedir={}", folder.display()),
            format!("{HASHES}.originAware=false"),
            format!("{CHECK}=true"),
            format!("{CHECK}.checksumAlgorithms=SHA-256"),
            format!("{CHECK}.failIfMissing=true"),
        ]);
        step(&mut maven, "install the pinned files from Maven Central")
    })?;
    Ok(folder.join("jars"))
}

fn maven() -> Outcome<Command> {
    // Always the pinned one, since a Maven before 3.9 ignores the hashes.
    let mut maven = Command::new(conda::program("maven", "bin/mvn")?);

    let java = java()?.canonicalize().map_err(|error| fail!("cannot find Java: {error}"))?;
    let home = java.ancestors().nth(2).ok_or_else(|| fail!("Java is in no folder `bin`"))?;
    maven.env("JAVA_HOME", home);
    if Path::new(AUTHORITIES).is_file() {
        maven.arg(format!("-Djavax.net.ssl.trustStore={AUTHORITIES}"));
    }
    Ok(maven)
}
