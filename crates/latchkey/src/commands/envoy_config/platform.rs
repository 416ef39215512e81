//! `latchkey envoy-config --for` generates Kubernetes manifests for Envoy Gateway or Istio. This
//! file has the flags that say which gateway the manifests must fit, and writes the manifests to
//! `--output`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use latchkey_envoy_files::{Output, RouteName, Stage};

use super::{EXIT_UNUSABLE, as_lines, files};

/// The arguments for a control plane.
#[derive(Args, Debug)]
#[command(next_help_heading = "Envoy Gateway and Istio")]
#[group(requires = "platform")]
#[group(conflicts_with_all = ["into", "listen", "upstream", "no_authentication", "files"])]
pub(super) struct PlatformArguments {
    /// Read the names, routes and filters from this running Envoy, such as `http://127.0.0.1:19000`, or
    /// from a file with its dump. `-` reads standard input
    #[arg(long, value_name = "DUMP", conflicts_with_all = ["route", "xds_listener", "xds_routes"])]
    pub(super) envoy: Option<PathBuf>,

    /// Print only stage 1, which changes no request, or stage 2, which switches the filter on
    #[arg(long, value_name = "NUMBER")]
    pub(super) stage: Option<Stage>,

    /// Write the manifests to this file, and only if the command succeeds. With `>`, a failure would empty the file
    /// that `kubectl delete -f` needs
    #[arg(long, value_name = "FILE")]
    pub(super) output: Option<PathBuf>,

    /// Without --envoy: a route of Envoy Gateway that gets the filter. Repeat it for more routes
    #[arg(long, value_name = "NAMESPACE/NAME")]
    pub(super) route: Vec<RouteName>,
}

/// Moves the manifests to `file`. After any failure, the file is as it was.
pub(super) fn write(mut printed: Output, file: Option<&Path>) -> Output {
    let Some(file) = file.filter(|file| file.as_os_str() != "-") else {
        if printed.stdout.is_empty() && files::folder_of_output().is_some() {
            let note = "if you passed `>`, your shell has emptied that file. Use --output instead. \
                        To remove Latchkey without the file, see \
                        docs/upgrading.md#envoy-gateway-and-istio";
            printed.stderr += &as_lines(&[note.to_owned()]);
        }
        return printed;
    };

    let text = std::mem::take(&mut printed.stdout);
    let note = if printed.code != 0 {
        format!("{} was not changed", file.display())
    } else if let Err(error) = write_whole(file, &text) {
        printed.code = EXIT_UNUSABLE;
        format!("cannot write {}: {error}", file.display())
    } else {
        format!("wrote {}", file.display())
    };
    printed.stderr += &as_lines(&[note]);
    printed
}

/// Replaces `file` with one rename. A symbolic link stays, and so does a pipe or a device.
fn write_whole(file: &Path, text: &str) -> io::Result<()> {
    let writes_directly = match fs::metadata(file) {
        Ok(metadata) => !metadata.is_file(),
        // A link whose target is missing.
        Err(_) => file.is_symlink(),
    };
    if writes_directly {
        return fs::write(file, text);
    }

    let file = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    let mut next = file.clone().into_os_string();
    next.push(format!(".{}.new", std::process::id()));
    let written = fs::write(&next, text).and_then(|()| fs::rename(&next, file));
    written.inspect_err(|_| drop(fs::remove_file(&next)))
}
