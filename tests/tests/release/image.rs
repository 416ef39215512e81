//! The container images.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::Context as _;
use latchkey_tests::client::Request;
use latchkey_tests::ports;
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::tools::{fetched_or_skip, program};
use latchkey_tests::wait::until;
use serde_json::Value;

use crate::{VERSION, can_run, file, output};

/// An unpacked image.
pub(crate) struct Image {
    pub(crate) root: PathBuf,
    config: Value,
}

impl Image {
    pub(crate) fn unpack(archive: &Path, folder: &Path) -> anyhow::Result<Self> {
        let unpack = |archive: &Path, to: &Path| {
            fs::create_dir_all(to)?;
            output(Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(to))
        };
        unpack(archive, folder)?;
        let blob = |it: &Value| -> anyhow::Result<PathBuf> {
            let digest = it["digest"].as_str().context("a blob without a digest")?;
            Ok(folder.join("blobs").join(digest.replace(':', "/")))
        };
        let read = |path: PathBuf| -> anyhow::Result<Value> {
            Ok(serde_json::from_slice(&fs::read(path)?)?)
        };
        let index = read(folder.join("index.json"))?;
        let manifest = read(blob(&index["manifests"][0])?)?;
        let root = folder.join("root");
        for layer in manifest["layers"].as_array().context("no layers")? {
            unpack(&blob(layer)?, &root)?;
        }
        Ok(Self { root, config: read(blob(&manifest["config"])?)?["config"].take() })
    }

    /// Runs the image's command in its file system, as its user.
    fn command(&self) -> Command {
        let text = |it: &Value| it.as_str().unwrap().to_owned();
        let list = |name: &str| self.config[name].as_array().unwrap().iter().map(text);
        let user = text(&self.config["User"]);
        let mut command = if rustix::process::geteuid().is_root() {
            let mut chroot = program(Path::new("chroot"));
            chroot.arg(format!("--userspec={user}")).arg(&self.root);
            chroot
        } else {
            let (user, group) = user.split_once(':').unwrap();
            let mut unshare = program(Path::new("unshare"));
            unshare.args([
                "--user",
                &format!("--map-user={user}"),
                &format!("--map-group={group}"),
            ]);
            unshare.arg(format!("--root={}", self.root.display()));
            unshare
        };
        command.args(list("Entrypoint").chain(list("Cmd")));
        for variable in list("Env") {
            let (name, value) = variable.split_once('=').unwrap();
            command.env(name, value);
        }
        command
    }
}

#[tokio::test]
async fn the_server_runs_in_its_image_without_privileges() -> anyhow::Result<()> {
    let namespaces = ["unshare", "--user", "--map-user=65532", "true"];
    if !rustix::process::geteuid().is_root() && !can_run(&namespaces, "the server's image") {
        return Ok(());
    }
    let folder = tempfile::tempdir()?.keep();
    let watchdog = Watchdog::start(&folder, false)?;
    let image = Image::unpack(&file("image-latchkey", ".tar")?, &folder)?;
    let listen = ports::free()?;
    let mut command = image.command();
    command.env("LATCHKEY_LISTEN", listen.to_string());
    command.env("LATCHKEY_METRICS_LISTEN", "off").env("LATCHKEY_ADMIN_LISTEN", "off");
    let started = Instant::now();
    let mut server = Process::start("server", &mut command, &folder, &watchdog)?;
    until("the server is ready", async || {
        server.check_alive()?;
        let response = Request::new(hyper::Method::GET, "/readyz").send(listen).await?;
        Ok((response.status == 200).then_some(()))
    })
    .await?;
    println!("ready after {:?}", started.elapsed());
    assert!(image.root.join("var/lib/latchkey/state.sqlite").exists());
    Ok(())
}

#[test]
fn skopeo_and_docker_can_read_the_images() -> anyhow::Result<()> {
    let Some(skopeo) = fetched_or_skip("skopeo", "the images' formats") else {
        return Ok(());
    };
    for (image, layers) in [("latchkey", 2), ("filter", 1)] {
        let file = file(&format!("image-{image}"), ".tar")?;
        let file = file.display();
        let inspect = |what: String| -> anyhow::Result<Value> {
            Ok(serde_json::from_str(&output(Command::new(&skopeo).args(["inspect", &what]))?)?)
        };
        let oci = inspect(format!("oci-archive:{file}"))?;
        assert_eq!(oci["Layers"].as_array().map(Vec::len), Some(layers));
        assert_eq!(oci["Labels"]["org.opencontainers.image.version"], VERSION);
        // What `docker load` reads.
        let name = format!("registry.invalid/{image}:{VERSION}");
        let docker = inspect(format!("docker-archive:{file}:{name}"))?;
        assert_eq!(docker["Os"], "linux");
    }
    Ok(())
}
