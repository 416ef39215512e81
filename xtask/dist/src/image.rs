//! Container images, as OCI archives that `docker load`, `podman load` and `skopeo copy` read.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use crate::archive::{Tree, gzip};
use crate::registry::Registry;
use crate::{VERSION, architecture, read, sha256};

/// The server's user, as in distroless images.
const USER: u64 = 65532;

/// Where Debian and most other systems keep the public certificate authorities.
const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The filter's image: one layer with `plugin.wasm`, as Istio and Envoy Gateway want it.
pub(crate) fn filter(registry: &Registry, filter: &[u8], time: u64) -> anyhow::Result<Vec<u8>> {
    let mut files = Tree::default();
    files.file("plugin.wasm", filter);
    archive(&registry.image("filter"), &[files], &json!({}), time)
}

/// The server's image: the program, and what it needs of the system.
pub(crate) fn server(
    registry: &Registry,
    path: &Path,
    program: &[u8],
    time: u64,
) -> anyhow::Result<Vec<u8>> {
    let mut system = Tree::default();
    for (place, library) in libraries(path)? {
        system.program(place.trim_start_matches('/'), read(Path::new(&library))?);
    }
    let authorities =
        read(Path::new(AUTHORITIES)).context("install the package ca-certificates")?;
    system.file(AUTHORITIES.trim_start_matches('/'), authorities);
    let user = format!("latchkey:x:{USER}:{USER}::/var/lib/latchkey:/sbin/nologin\n");
    system.file("etc/passwd", user);
    system.file("etc/group", format!("latchkey:x:{USER}:\n"));
    system.private_folder("var/lib/latchkey", USER);
    let mut latchkey = Tree::default();
    latchkey.program("usr/bin/latchkey", program);
    let run = json!({
        "User": format!("{USER}:{USER}"),
        "Env": [
            "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "LATCHKEY_DATA_DIR=/var/lib/latchkey",
        ],
        "Entrypoint": ["/usr/bin/latchkey"],
        "Cmd": ["serve"],
        "ExposedPorts": { "7070/tcp": {}, "7071/tcp": {}, "7072/tcp": {} },
    });
    archive(&registry.image("latchkey"), &[system, latchkey], &run, time)
}

/// The loader and the libraries that a program is linked to. Since glibc 2.34, it needs no others to
/// resolve names. Returns the place of each in the image, and on this machine.
///
/// The image has no `ld.so.cache`. So all libraries go next to the C library, where the loader looks.
fn libraries(program: &Path) -> anyhow::Result<Vec<(String, String)>> {
    let output = Command::new("ldd").arg(program).output().context("cannot run ldd")?;
    ensure!(output.status.success(), "ldd cannot read {}", program.display());
    let text = String::from_utf8(output.stdout)?;
    let libc = text.split_whitespace().find_map(|word| word.strip_suffix("/libc.so.6"));

    let mut libraries = Vec::new();
    for line in text.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [name, "=>", file, ..] => {
                let folder = libc.context("ldd names no C library")?;
                libraries.push((format!("{folder}/{name}"), file.to_owned()));
            }
            [loader, ..] if loader.starts_with('/') => {
                libraries.push((loader.into(), loader.into()))
            }
            _ => {}
        }
    }
    Ok(libraries)
}

fn archive(name: &str, layers: &[Tree], run: &Value, time: u64) -> anyhow::Result<Vec<u8>> {
    let mut files = Tree::default();
    let mut blob = |kind: &str, bytes: Vec<u8>| {
        let (digest, size) = (sha256(&bytes), bytes.len());
        files.file(&format!("blobs/sha256/{digest}"), bytes);
        let kind = format!("application/vnd.oci.image.{kind}");
        json!({ "mediaType": kind, "digest": format!("sha256:{digest}"), "size": size })
    };
    let (mut packed, mut digests) = (Vec::new(), Vec::new());
    for layer in layers {
        let layer = layer.tar(time)?;
        digests.push(format!("sha256:{}", sha256(&layer)));
        packed.push(blob("layer.v1.tar+gzip", gzip(&layer)?));
    }
    let labels = json!({
        "org.opencontainers.image.licenses": "Apache-2.0",
        "org.opencontainers.image.version": VERSION,
    });
    let mut run = run.clone();
    run["Labels"] = labels.clone();
    let config = json!({
        "created": humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time)).to_string(),
        "architecture": architecture()?,
        "os": "linux",
        "config": run,
        "rootfs": { "type": "layers", "diff_ids": digests },
    });
    let config = blob("config.v1+json", config.to_string().into());
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config,
        "layers": packed,
        "annotations": labels,
    });
    let mut manifest = blob("manifest.v1+json", manifest.to_string().into());
    manifest["annotations"] =
        json!({ "io.containerd.image.name": name, "org.opencontainers.image.ref.name": VERSION });
    let index = json!({ "schemaVersion": 2, "manifests": [manifest] });
    // Docker without containerd's image store reads this instead of the index.
    let file =
        |blob: &Value| blob["digest"].as_str().map(|it| format!("blobs/{}", it.replace(':', "/")));
    let layers: Vec<_> = packed.iter().map(file).collect();
    let docker = json!([{ "Config": file(&config), "RepoTags": [name], "Layers": layers }]);
    files.file("index.json", index.to_string());
    files.file("manifest.json", docker.to_string());
    files.file("oci-layout", json!({ "imageLayoutVersion": "1.0.0" }).to_string());
    files.tar(time)
}
