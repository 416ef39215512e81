//! Downloads from Maven Central. Maven rejects each file without a pinned hash, also of a plugin.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::folder::{filled, pins, step, write};
use super::{conda, java};
use crate::{Outcome, fail};

const SOURCE: &str = "Maven Central";

/// The files in `NAME.maven`.
const FILES: [&str; 2] = ["pom.xml", "checksums.sha256"];

const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies";
const HASHES: &str = "-Daether.trustedChecksumsSource.summaryFile";
const CHECK: &str = "-Daether.artifactResolver.postProcessor.trustedChecksums";

/// The authorities that a Debian or Ubuntu trusts. A downloaded Java knows only the public ones.
const AUTHORITIES: &str = "/etc/ssl/certs/java/cacerts";

/// The folder with the libraries of `NAME.maven/pom.xml`.
pub(super) fn jars(name: &str) -> Outcome<PathBuf> {
    let folder =
        filled(name, SOURCE, &all_pins(name)?, |folder| download(&maven()?, name, folder, "jars"))?;
    Ok(folder.join("jars"))
}

/// The program `mvn`. Always the pinned one, since its version decides which files need a hash.
fn maven() -> Outcome<PathBuf> {
    let folder = filled("maven", SOURCE, &all_pins("maven")?, |folder| {
        // conda-forge's Maven is older, but can download the current one.
        download(&conda::program("maven-bootstrap", "bin/mvn")?, "maven", folder, ".")?;
        let mut tar = Command::new("tar");
        tar.current_dir(folder).args(["-xzf", "apache-maven-bin.tar.gz", "--strip-components=1"]);
        step(&mut tar, "unpack Maven")
    })?;
    Ok(folder.join("bin/mvn"))
}

fn all_pins(name: &str) -> Outcome<String> {
    FILES.iter().map(|file| pins(&format!("{name}.maven/{file}"))).collect()
}

/// Lets `program` copy the dependencies of `NAME.maven/pom.xml` to `destination` within `folder`.
fn download(program: &Path, name: &str, folder: &Path, destination: &str) -> Outcome<()> {
    for file in FILES {
        write(&folder.join(file), &pins(&format!("{name}.maven/{file}"))?)?;
    }

    let java = java()?.canonicalize().map_err(|error| fail!("cannot find Java: {error}"))?;
    let home = java.ancestors().nth(2).ok_or_else(|| fail!("Java is in no folder `bin`"))?;
    let mut maven = Command::new(program);
    maven.env("JAVA_HOME", home);
    if Path::new(AUTHORITIES).is_file() {
        maven.arg(format!("-Djavax.net.ssl.trustStore={AUTHORITIES}"));
    }

    maven.current_dir(folder).args(["--quiet", "--batch-mode", COPY]);
    maven.args(["-Dmaven.repo.local=repository", "-Dmdep.stripVersion=true"]);
    maven.args([
        format!("-DoutputDirectory={destination}"),
        format!("{HASHES}=true"),
        format!("{HASHES}.basedir={}", folder.display()),
        format!("{HASHES}.originAware=false"),
        format!("{CHECK}=true"),
        format!("{CHECK}.checksumAlgorithms=SHA-256"),
        format!("{CHECK}.failIfMissing=true"),
    ]);
    step(&mut maven, &format!("install the pinned files from {SOURCE}"))
}
