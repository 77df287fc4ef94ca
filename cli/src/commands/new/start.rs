//! `seedbed new --program`, `--protocol` and `--workload`: a starter crate with a passing test.

use std::path::{Path, PathBuf};
use std::{env, fs, io, path};

use serde_json::json;
use testbed::registry;

use super::NewArgs;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::quoted;

/// The files of a new crate, from `templates`. The tests of the crate `seedbed` compile and run them.
pub(super) struct Template {
    name: &'static str,
    /// The features of `seedbed` that the template's test needs.
    features: &'static [&'static str],
    /// The manifest's lines for dependencies other than `seedbed`.
    dependencies: &'static str,
    /// The manifest's lines for `[profile.dev]`, after the common ones.
    profile: &'static str,
    files: &'static [(&'static str, &'static str)],
}

impl Template {
    /// Replaces the template's name in `text` with a crate's name. Rust paths spell both with `_` for `-`.
    fn rename(&self, text: &str, name: &str) -> String {
        let (old_path, new_path) = (self.name.replace('-', "_"), name.replace('-', "_"));
        // The old name has two spellings, with `-` and with `_`. Replace both in one pass. The new name may contain the
        // old one, so a second pass could corrupt the text that the first pass inserted.
        Vec::from_iter(text.split(self.name).map(|part| part.replace(&old_path, &new_path))).join(name)
    }
}

macro_rules! template {
    ($name:literal, $features:expr, $($module:literal),*) => {
        template!(@files $name, $features, "README.md", "scenario.toml", "src/lib.rs", "src/main.rs", $($module),*)
    };
    (@files $name:literal, $features:expr, $($file:literal),*) => {
        Template {
            name: $name,
            features: $features,
            dependencies: "",
            profile: "",
            files: &[$(($file, template_text!($name, "/", $file))),*],
        }
    };
}

static PROGRAM: Template = template!("one-value", &[], "src/service.rs");
static PROTOCOL: Template = Template {
    dependencies: "serde = { version = \"1\", features = [\"derive\"] }\n",
    profile: PROTOCOL_PROFILE,
    ..template!("short-raft", &["built-in"], "src/options.rs", "src/raft.rs")
};
static WORKLOAD: Template = template!("ticket-office", &[], "src/model.rs", "src/office.rs");

/// Names that Cargo rejects for a binary, and `seedbed` itself. Keywords: Rust Reference, "Keywords".
const RESERVED_NAMES: &str = "seedbed test core std alloc proc_macro proc-macro build deps examples incremental \
    as async await break const continue crate dyn else enum extern false fn for if impl in let loop match mod move mut pub ref \
    return self Self static struct super trait true type unsafe use where while \
    abstract become box do final gen macro override priv try typeof unsized virtual yield";

/// The packages on the hot path of a run or an exploration. Cargo warns about a name that the lock file lacks. The
/// feature `cli` brings all of these into the lock file, even while it is off.
const HOT_PACKAGES: [&str; 21] = [
    "crc32c",
    "itoa",
    "libm",
    "lz4_flex",
    "rand",
    "rand_chacha",
    "rand_core",
    "seedbed-checker",
    "seedbed-contract",
    "seedbed-explore",
    "seedbed-harness",
    "seedbed-host",
    "seedbed-node",
    "seedbed-program",
    "seedbed-programs",
    "seedbed-protocols",
    "seedbed-runner",
    "seedbed-services",
    "seedbed-sim",
    "seedbed-storage",
    "seedbed-transaction",
];

/// The requested template, if any.
pub(super) fn template(args: &NewArgs) -> Option<&'static Template> {
    let asked = [(args.program, &PROGRAM), (args.protocol, &PROTOCOL), (args.workload, &WORKLOAD)];
    asked.into_iter().find_map(|(is_asked, template)| is_asked.then_some(template))
}

/// Writes the crate into a new folder.
pub(super) fn run(template: &Template, args: &NewArgs, term: &Terminal) -> Result<Exit, Problem> {
    let folder = &args.file;
    let name = folder.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    check_name(name)
        .map_err(|why| refusal(folder, &why, format!("choose another name: {}", suggest_name(name))))?;
    let source = match &args.seedbed {
        Some(source) => explicit_source(source)?,
        None => installed_source().or_else(checkout_source).ok_or_else(|| {
            let help = "give its folder or its git URL: --seedbed ../seedbed";
            refusal(folder, "cannot locate the crate `seedbed`", help.to_owned())
        })?,
    };
    let workspace = workspace(folder);
    let manifest = manifest(name, &source, template, workspace.is_none());
    let own = [("Cargo.toml", manifest), (".gitignore", "/target\n/runs\n".to_owned())];
    let copied = template.files.iter().map(|(file, text)| (*file, template.rename(text, name)));
    create(folder)?;
    for (file, text) in own.into_iter().chain(copied) {
        let path = folder.join(file);
        let written = fs::create_dir_all(path.parent().expect("a file of the new crate has a parent folder"));
        written.and_then(|()| fs::write(&path, text)).map_err(|error| Problem::Write(path, error))?;
    }
    let folder = quoted(&folder.display().to_string());
    let mut message = format!("wrote {folder}; run its test with\n  cd {folder} && cargo test\n");
    if let Some(workspace) = workspace {
        message += &format!("add it to `members` of the enclosing workspace: {}\n", workspace.display());
        message += "Cargo reads profiles only there. Without this one, tests are many times slower:\n";
        message += &profile(template);
    }
    term.write(OutputStream::Stdout, &message);
    Ok(Exit::Holds)
}

fn refusal(folder: &Path, why: &str, help: String) -> Problem {
    Problem::NoCrate { folder: folder.to_owned(), why: why.to_owned(), help }
}

fn create(folder: &Path) -> Result<(), Problem> {
    let parent = folder.parent().map_or(Ok(()), fs::create_dir_all);
    parent.and_then(|()| fs::create_dir(folder)).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            refusal(folder, "it already exists", "nothing was written; choose another name".to_owned())
        }
        _ => Problem::Write(folder.to_owned(), error),
    })
}

/// Checks that a name is valid for a crate, its binary and its protocol or program.
fn check_name(name: &str) -> Result<(), String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if let Some(wrong) = name.chars().find(|c| !is_plain(*c)) {
        return Err(format!("a crate name may contain letters, digits, `-` and `_`, but no `{wrong}`"));
    }
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Err("a crate name begins with a letter".to_owned());
    }
    if RESERVED_NAMES.split(' ').any(|taken| taken == name) {
        return Err(format!("`{name}` is reserved by Rust or Cargo"));
    }
    match registry::by_name(name) {
        Some(protocol) => Err(format!("`{name}` is the name of a protocol: {}", protocol.named.about)),
        None => Ok(()),
    }
}

/// A valid name close to an invalid one.
fn suggest_name(name: &str) -> String {
    let plain = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
    match plain.trim_matches('-') {
        "" => "my-service".to_owned(),
        plain if check_name(plain).is_ok() => plain.to_owned(),
        plain => format!("my-{plain}"),
    }
}

/// The `seedbed` dependency given by `--seedbed`.
fn explicit_source(source: &str) -> Result<String, Problem> {
    if source.contains("://") {
        return Ok(format!("git = {}", json!(source)));
    }
    let root = Path::new(source);
    [root.to_owned(), root.join("seedbed")].into_iter().find_map(|folder| folder_source(&folder)).ok_or_else(
        || {
            let help = "give the folder of a checkout of Seedbed, or its git URL";
            refusal(root, "the crate `seedbed` is not there", help.to_owned())
        },
    )
}

/// The `seedbed` dependency on a folder, if the folder holds that crate.
fn folder_source(folder: &Path) -> Option<String> {
    let manifest = fs::read_to_string(folder.join("Cargo.toml")).ok()?;
    let is_seedbed = manifest.lines().any(|line| line == "name = \"seedbed\"");
    is_seedbed
        .then(|| path::absolute(folder).ok())
        .flatten()
        .map(|folder| format!("path = {}", json!(folder)))
}

/// The repository that `cargo install --git` built this program from. Cargo records it beside the `bin` folder (Cargo
/// Book, "Cargo Home").
fn installed_source() -> Option<String> {
    let program = env::current_exe().ok()?;
    let record = fs::read_to_string(program.parent()?.parent()?.join(".crates.toml")).ok()?;
    repository(&record)
}

fn repository(record: &str) -> Option<String> {
    let (_, source) = record.split_once(concat!("\"seedbed-cli ", env!("CARGO_PKG_VERSION"), " (git+"))?;
    let (address, commit) = source.split_once(')')?.0.split_once('#')?;
    let address = address.split_once('?').map_or(address, |(address, _)| address);
    Some(format!("git = {}, rev = {}", json!(address), json!(commit)))
}

/// The checkout that this program was built from, if it is still there.
fn checkout_source() -> Option<String> {
    folder_source(&Path::new(env!("CARGO_MANIFEST_DIR")).parent()?.join("seedbed"))
}

/// The manifest of the workspace that encloses a new folder.
fn workspace(folder: &Path) -> Option<PathBuf> {
    let folder = path::absolute(folder).ok()?;
    let manifests = folder.ancestors().skip(1).map(|above| above.join("Cargo.toml"));
    manifests.into_iter().find(|manifest| {
        let text = fs::read_to_string(manifest).unwrap_or_default();
        text.lines().any(|line| line.trim() == "[workspace]")
    })
}

fn manifest(name: &str, source: &str, template: &Template, is_root: bool) -> String {
    let Template { features, dependencies, .. } = template;
    let features = if features.is_empty() { String::new() } else { format!(", features = {features:?}") };
    let mut text = format!(
        r#"[package]
name = "{name}"
version = "0.1.0"
edition = "2024"

[lib]
# Doc tests would compile the library a second time.
doctest = false

# The command line is built only on demand: `cargo run --features cli -- --help`.
[[bin]]
name = "{name}"
path = "src/main.rs"
required-features = ["cli"]

[features]
cli = ["seedbed/cli"]

[dependencies]
seedbed = {{ {source}, default-features = false{features} }}
{dependencies}"#
    );
    // Cargo reads profiles only in the workspace root.
    if is_root {
        text += &profile(template);
    }
    text
}

fn profile(template: &Template) -> String {
    let hot = HOT_PACKAGES.map(|name| format!("{name}.opt-level = 1\n")).concat();
    [PROFILE, template.profile, PACKAGE_PROFILES, &hot].concat()
}

const PROFILE: &str = r#"
# Simulations are many times slower without optimisation.
[profile.dev]
opt-level = 1
"#;

/// The cluster is generic over the protocol, so the user's crate compiles it again whenever a protocol's type changes.
const PROTOCOL_PROFILE: &str = r#"# These two make an edit compile three times as fast. A debugger needs `debug = true`.
# With `opt-level = 0` above, an edit compiles faster still, but runs take twice as long.
lto = "off"
debug = false
"#;

/// Ends with the header of the table that lists [`HOT_PACKAGES`].
const PACKAGE_PROFILES: &str = r#"
# These settings give dependencies the shortest first build.
[profile.dev.package."*"]
opt-level = 0
debug = false
incremental = false
codegen-units = 1

# Simulations spend their time in these packages. Add the dependencies that your own code uses heavily.
[profile.dev.package]
"#;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_name_gets_a_valid_suggestion() {
        for (wrong, right) in [
            ("my service", "my-service"),
            ("1st", "my-1st"),
            ("match", "my-match"),
            ("raft", "my-raft"),
            ("seedbed", "my-seedbed"),
            ("-x", "x"),
            ("größe", "gr--e"),
            ("", "my-service"),
        ] {
            assert!(check_name(wrong).is_err(), "{wrong}");
            assert_eq!(suggest_name(wrong), right, "{wrong}");
            assert_eq!(check_name(right), Ok(()));
        }
    }

    #[test]
    fn generated_crate_spells_its_name_with_underscores_only_in_rust_paths() {
        for (name, path) in
            [("my-store", "my_store"), ("my_store", "my_store"), ("my-one_value", "my_one_value")]
        {
            assert_eq!(PROGRAM.rename("one-value one_value::setup", name), format!("{name} {path}::setup"));
        }
    }

    #[test]
    fn git_url_is_read_from_the_metadata_of_cargo_install() {
        let record = |source: &str| {
            let own = concat!("\"seedbed-cli ", env!("CARGO_PKG_VERSION"), " (");
            repository(&format!(
                "[v1]\n\"x 1.0.0 (git+https://x#1)\" = [\"x\"]\n{own}{source})\" = [\"seedbed\"]\n"
            ))
        };
        let git = "git = \"https://example.org/seedbed\", rev = \"0a1b\"".to_owned();
        assert_eq!(record("git+https://example.org/seedbed?branch=main#0a1b"), Some(git.clone()));
        assert_eq!(record("git+https://example.org/seedbed#0a1b"), Some(git));
        assert_eq!(record("path+file:///home/me/seedbed/cli"), None);
    }
}
