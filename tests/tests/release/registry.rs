//! Packages name only the registry that their builder named.

use std::fs;
use std::path::Path;
use std::process::Command;

use latchkey_tests::manual::snippet;
use latchkey_tests::tools::{fetched, fetched_or_skip};
use serde_json::{Value, json};

use crate::{RELEASE, VERSION, for_this_machine, output, packer};

/// The objects of the packed chart, with its default values.
fn render_chart(release: &Path) -> anyhow::Result<String> {
    let chart = release.join(format!("latchkey-{VERSION}.tgz"));
    let mut helm = Command::new(fetched(&["helm"])?);
    output(helm.env("KUBECONFIG", "/dev/null").args(["template", "latchkey"]).arg(chart))
}

fn assert_images_are_named(release: &Path, registry: &str) -> anyhow::Result<()> {
    for (image, file) in [("latchkey", "image-latchkey-amd64.tar"), ("filter", "image-filter.tar")]
    {
        let file = release.join(for_this_machine(file));
        let manifest = output(Command::new("tar").arg("-xOf").arg(file).arg("manifest.json"))?;
        let manifest: Value = serde_json::from_str(&manifest)?;
        assert_eq!(manifest[0]["RepoTags"], json!([format!("{registry}/{image}:{VERSION}")]));
    }
    Ok(())
}

#[test]
fn without_a_registry_the_chart_needs_an_image_and_compose_uses_the_loaded_one()
-> anyhow::Result<()> {
    let error = render_chart(&RELEASE).unwrap_err().to_string();
    assert!(error.contains("set image.repository"), "{error}");
    let compose = fs::read_to_string(RELEASE.join("compose.yaml"))?;
    let loaded = format!("image: registry.invalid/latchkey:{VERSION}\n    pull_policy: never\n");
    assert!(compose.contains(&loaded), "{compose}");
    assert_images_are_named(&RELEASE, "registry.invalid")
}

#[test]
fn the_chart_compose_and_the_images_name_the_registry_of_the_build() -> anyhow::Result<()> {
    let (registry, folder) = ("127.0.0.1:5000/team", tempfile::tempdir()?);
    let release = folder.path().join("release");
    // The real server would only take time to compress.
    let mut pack = packer(Path::new("/bin/true"), &release)?;
    output(pack.env("LATCHKEY_BUILD_REGISTRY", registry))?;

    let image = format!("image: {registry}/latchkey:{VERSION}\n");
    let objects = render_chart(&release)?;
    assert!(objects.contains(&image), "{objects}");
    let compose = fs::read_to_string(release.join("compose.yaml"))?;
    assert!(compose.contains(&image) && !compose.contains("pull_policy"), "{compose}");
    assert_images_are_named(&release, registry)
}

/// A folder takes the place of the registry.
#[test]
fn the_manuals_commands_push_both_images_with_their_version() -> anyhow::Result<()> {
    let Some(skopeo) = fetched_or_skip("skopeo", "the commands that push the images") else {
        return Ok(());
    };
    let registry = tempfile::tempdir()?;
    let commands = for_this_machine(&snippet("docs/install.md", "Images", "sh")?);
    let commands = commands.replace("docker://", "oci:").replace("target/dist/", "");

    // A downloaded skopeo has no file with a policy for signatures, and our images have none.
    let script = commands.replace("skopeo ", "\"$SKOPEO\" --insecure-policy ");
    let mut shell = Command::new("sh");
    shell.current_dir(&*RELEASE).env("SKOPEO", &skopeo).env("REGISTRY", registry.path());
    output(shell.args(["-ec", &script]))?;

    for image in ["latchkey", "filter"] {
        let name = format!("oci:{}/{image}:{VERSION}", registry.path().display());
        output(Command::new(&skopeo).args(["inspect", &name]))?;
    }
    Ok(())
}
