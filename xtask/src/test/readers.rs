//! Other programs that tests use: packages for Python and for Node that read exports, Kubo and
//! Helia, the programs of the test beds, and the player's linters. Each kind has a folder of its own below the target folder.
//! Nothing outside is touched.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools::{self, Failure, micromamba};

/// Packages that are installed together.
struct Packages {
    what: &'static str,
    /// The installation folder, below the target folder.
    folder: &'static str,
    /// The file in the repository that lists the packages and their versions.
    list: &'static str,
    install: fn(folder: &Path, list: &Path) -> Result<(), Failure>,
}

const PYTHON: Packages = Packages {
    what: "packages for Python",
    folder: "python",
    list: "xtask/requirements.txt",
    install: with_pip,
};

const LINTERS: Packages = Packages {
    what: "ESLint and Prettier",
    folder: "eslint",
    list: "viewer/lint/package-lock.json",
    install: with_npm,
};

const NODE: Packages = Packages {
    what: "packages for Node",
    folder: "node",
    list: "crates/trace/tests/readers/package-lock.json",
    install: with_npm,
};

const BEDS: [Packages; 6] = [
    Packages {
        what: "Kubo",
        folder: "ipfs",
        list: "beds/ipfs/conda.txt",
        install: with_micromamba,
    },
    Packages {
        what: "Helia",
        folder: "helia",
        list: "beds/ipfs/package-lock.json",
        install: with_npm,
    },
    Packages {
        what: "qemu, BlueZ, tor, nginx and miniupnpd for the test beds",
        folder: "beds/debs",
        list: "beds/debian.txt",
        install: super::debian::unpack,
    },
    Packages {
        what: "virtual Bluetooth controllers and BitChat clients",
        folder: "beds/python",
        list: "beds/requirements.txt",
        install: with_pip,
    },
    Packages {
        what: "Kotlin",
        folder: "beds/kotlin",
        list: "beds/conda.txt",
        install: with_micromamba_alone,
    },
    Packages {
        what: "Maelstrom nodes written by others",
        folder: "beds/maelstrom-node",
        list: "beds/maelstrom-node.txt",
        install: examples_with_cargo,
    },
];

/// Installs the packages for Python and Node, once for every change of a list. If that fails, the
/// tests that need them are skipped.
pub(crate) fn set_up() {
    PYTHON.set_up();
    NODE.set_up();
}

/// Installs the packages for the test beds.
pub(crate) fn set_up_beds() {
    for packages in &BEDS {
        packages.set_up();
    }
}

/// Installs only the packages for Python, which is all that the checks need.
pub(crate) fn set_up_python() {
    PYTHON.set_up();
}

/// Installs the player's linters, which only a check needs. Returns their folder if they are there.
pub(crate) fn set_up_linters() -> Option<PathBuf> {
    let is_there = LINTERS.set_up();
    is_there.then(|| tools::target_dir().join(LINTERS.folder))
}

impl Packages {
    /// Installs the packages if necessary, and returns whether they are available.
    fn set_up(&self) -> bool {
        println!("== {}", self.what);
        let made = self.made();
        match &made {
            Ok(what) => println!("{what}"),
            Err(why) => println!("not set up, so what needs them is skipped: {why}"),
        }
        made.is_ok()
    }

    fn made(&self) -> Result<&'static str, Failure> {
        let list = tools::root().join(self.list);
        let wanted = std::fs::read_to_string(&list)
            .map_err(|why| format!("cannot read {}: {why}", self.list))?;
        let folder = tools::target_dir().join(self.folder);
        let note = folder.join("installed.txt");
        if std::fs::read_to_string(&note).is_ok_and(|installed| installed == wanted) {
            return Ok("they are there");
        }
        (self.install)(&folder, &list)?;
        std::fs::write(&note, wanted)
            .map_err(|why| format!("cannot write {}: {why}", note.display()))?;
        Ok("installed in the target folder")
    }
}

fn with_pip(folder: &Path, list: &Path) -> Result<(), Failure> {
    tools::quiet(
        Command::new(fastest_python())
            .args(["-m", "venv", "--clear"])
            .arg(folder),
    )?;
    let pip = [
        "-m",
        "pip",
        "install",
        "--quiet",
        "--disable-pip-version-check",
        "--requirement",
    ];
    tools::quiet(Command::new(tools::python_in(folder)).args(pip).arg(list)).map(|_| ())
}

/// Distributions build Python with PGO. A version manager's build needs a quarter more CPU time.
fn fastest_python() -> &'static str {
    const SYSTEM: &str = "/usr/bin/python3";
    match tools::quiet(Command::new(SYSTEM).args(["-c", "import ensurepip, tomllib"])) {
        Ok(_) => SYSTEM,
        Err(_) => "python3",
    }
}

fn with_npm(folder: &Path, list: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(folder)
        .map_err(|why| format!("cannot make {}: {why}", folder.display()))?;
    for file in ["package.json", "package-lock.json"] {
        std::fs::copy(list.with_file_name(file), folder.join(file))
            .map_err(|why| format!("cannot copy {file} beside {}: {why}", list.display()))?;
    }
    let npm = if cfg!(windows) { "npm.cmd" } else { "npm" };
    tools::quiet(
        Command::new(npm)
            .args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"])
            .current_dir(folder),
    )
    .map(|_| ())
}

/// Builds the examples of the crate that `list` names as `name@version`, unoptimised to save time.
fn examples_with_cargo(folder: &Path, list: &Path) -> Result<(), Failure> {
    let name = std::fs::read_to_string(list)
        .map_err(|why| format!("cannot read {}: {why}", list.display()))?;
    let mut install = tools::cargo(&["install", name.trim(), "--locked", "--examples"]);
    install.args(["--debug", "--root"]).arg(folder);
    tools::quiet(&mut install).map(|_| ())
}

fn with_micromamba(folder: &Path, list: &Path) -> Result<(), Failure> {
    tools::quiet(micromamba(folder).arg("--file").arg(list)).map(|_| ())
}

/// Leaves out the dependencies: Kotlin runs on the system's Java.
fn with_micromamba_alone(folder: &Path, list: &Path) -> Result<(), Failure> {
    tools::quiet(micromamba(folder).args(["--no-deps", "--file"]).arg(list)).map(|_| ())
}
