//! The documentation, and man pages and completions from the command line's own definition.

use std::path::Path;

use anyhow::Context as _;
use clap::CommandFactory as _;
use clap_complete::{Shell, generate};
use latchkey::cli::Cli;

use crate::archive::{Tree, gzip};
use crate::{WORKSPACE, source};

/// Has the layout of the repository, because messages and links name its paths.
const DOCUMENTATION: &str = "usr/share/doc/latchkey";

/// Where Debian's shells look for completions.
const COMPLETIONS: [(Shell, &str); 3] = [
    (Shell::Bash, "usr/share/bash-completion/completions/latchkey"),
    (Shell::Fish, "usr/share/fish/vendor_completions.d/latchkey.fish"),
    (Shell::Zsh, "usr/share/zsh/vendor-completions/_latchkey"),
];

/// All of them, where a package installs them.
pub(crate) fn tree(site: &Path) -> anyhow::Result<Tree> {
    let mut tree = Tree::default();
    tree.read_below(site, &format!("{DOCUMENTATION}/html/"))?;
    for folder in ["docs", "deploy"] {
        tree.read_below(&Path::new(WORKSPACE).join(folder), &format!("{DOCUMENTATION}/{folder}/"))?;
    }
    for page in ["CHANGELOG.md", "CONTRIBUTING.md", "README.md", "SECURITY.md"] {
        tree.file(&format!("{DOCUMENTATION}/{page}"), source(page)?);
    }
    for (shell, path) in COMPLETIONS {
        let mut script = Vec::new();
        generate(shell, &mut Cli::command(), "latchkey", &mut script);
        tree.file(path, script);
    }
    let mut command = Cli::command().disable_help_subcommand(true);
    command.build();
    pages(&command, &mut tree).context("cannot write the man pages")?;
    Ok(tree)
}

/// The page of a command, and those of its subcommands.
fn pages(command: &clap::Command, tree: &mut Tree) -> anyhow::Result<()> {
    let name = command.get_display_name().unwrap_or_else(|| command.get_name()).to_owned();
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut page)?;
    tree.file(&format!("usr/share/man/man1/{name}.1.gz"), gzip(&page)?);
    command.get_subcommands().try_for_each(|command| pages(command, tree))
}
