//! Makes the dashboard's files from its WebAssembly and its static files.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher as _};
use std::path::Path;

use flate2::Compression;
use flate2::read::GzEncoder;
use wasm_bindgen_cli_support::Bindgen;

use crate::Result;

/// Writes `index.html`, the other files, and their list `assets.rs` to `out`.
pub(crate) fn write(module: &Path, sources: &Path, out: &Path) -> Result<()> {
    let text = |name| fs::read_to_string(sources.join(name));
    let mut site = Site { out, index: text("index.html")?, assets: String::new() };

    let (glue, module) = bind(fs::read(module)?)?;
    let module = site.add("{{module}}", "latchkey-*.wasm", &module)?;
    let glue = site.add("{{glue}}", "latchkey-*.js", glue.as_bytes())?;
    let boot = text("boot.js")?.replace("{{glue}}", &glue).replace("{{module}}", &module);
    site.add("{{boot}}", "boot-*.js", boot.as_bytes())?;
    site.add("{{theme}}", "theme-*.js", text("theme.js")?.as_bytes())?;
    site.add("{{style}}", "style-*.css", style(&sources.join("style"))?.as_bytes())?;
    site.add("{{icon}}", "icon-*.svg", text("icon.svg")?.as_bytes())?;

    fs::write(out.join("index.html"), site.index)?;
    Ok(fs::write(out.join("assets.rs"), format!("[{}]", site.assets))?)
}

/// The dashboard's files, while they are written to `out`.
struct Site<'a> {
    out: &'a Path,
    /// The text of `index.html`.
    index: String,
    /// Rust code with each file's name and bytes.
    assets: String,
}

impl Site<'_> {
    /// Writes a file, and replaces `placeholder` in the index with its name. Returns that name,
    /// which is `pattern` with a hash in place of the `*`.
    fn add(&mut self, placeholder: &str, pattern: &str, bytes: &[u8]) -> Result<String> {
        let name = pattern.replace('*', &hash(bytes));
        // Compressed once, so that requests without a token cost next to nothing.
        let file = self.out.join(pattern.replace("-*", "") + ".gz");
        std::io::copy(&mut GzEncoder::new(bytes, Compression::best()), &mut File::create(&file)?)?;
        self.assets += &format!("({name:?}, include_bytes!({file:?})),");
        self.index = self.index.replace(placeholder, &name);
        Ok(name)
    }
}

/// With this in a file's name, browsers can keep the file forever.
fn hash(bytes: &[u8]) -> String {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    format!("{:016x}", hasher.finish())
}

/// Generates the JavaScript for the module.
fn bind(module: Vec<u8>) -> Result<(String, Vec<u8>)> {
    let mut bindgen = Bindgen::new();
    bindgen.input_bytes("latchkey", module).typescript(false).demangle(false);
    bindgen.remove_name_section(true).remove_producers_section(true);
    let output = bindgen.web(true).and_then(Bindgen::generate_output);
    let mut output =
        output.map_err(|error| format!("wasm-bindgen cannot read the dashboard: {error:#}"))?;

    let inline = output.snippets().values().any(|snippets| !snippets.is_empty());
    if inline || !output.local_modules().is_empty() {
        return Err(
            "a dependency of the dashboard has its own JavaScript, which is not served".into()
        );
    }

    let unindented: Vec<_> = output.js().lines().map(str::trim_start).collect();
    Ok((unindented.join("\n"), output.wasm_mut().emit_wasm()))
}

/// All style sheets of a folder, in the order of their names, without comments and layout.
fn style(folder: &Path) -> std::io::Result<String> {
    let mut paths: Vec<_> = fs::read_dir(folder)?.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "css"));
    paths.sort();

    let all = paths.iter().map(fs::read_to_string).collect::<std::io::Result<String>>()?;
    let is_comment = |line: &str| line.starts_with("/*") && line.ends_with("*/");
    let lines: Vec<_> =
        all.lines().map(str::trim).filter(|line| !line.is_empty() && !is_comment(line)).collect();
    Ok(lines
        .join("\n")
        .replace(" { ", "{")
        .replace("; }", "}")
        .replace("; ", ";")
        .replace("}\n", "}")
        .replace(", ", ","))
}
