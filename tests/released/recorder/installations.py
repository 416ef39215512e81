"""Freezes the files that `latchkey init` and a server leave, and notes what today's program does with them.

Each kind of store has a folder in a release's `installations`, with `files.json` and these dumps:

* `own`: the store after the server has stopped.
* `older`: the same store before the server's start.
* `moved`: the same store after `store copy --move`.
* `other`: a store that another `init` has created at the same address.
"""

import hashlib
import json
import shutil
from pathlib import Path

import stores
from client import PATIENCE_S, send
from releases import RELEASED, Release
from results import Results
from stage import Programs, Stage
from stores import Postgres, Redis, Store, StorePrograms

# The program must find its secrets and its data directory without these.
UNSET = {"LATCHKEY_SECRET": "", "XDG_DATA_HOME": ""}
INIT = "init --config server.toml --name anna"
STATE_PATH = "/state/v2/batch"


class Machine:
    """A user's home with a folder for the settings, and a store."""

    def __init__(self, stage: Stage, store: Store) -> None:
        self.stage = stage
        self.store = store
        store.start()
        self.home = stage.folder / "home"
        self.settings = self.home / "latchkey"
        stage.variables["HOME"] = str(self.home)
        # `init` saves a URL with a password in another file. This Postgres accepts any password.
        self.url = store.url.replace("postgres@", "postgres:recorded@")
        # The stamp file's name ends with a digest of this path. Releases have that name, so never adapt this line.
        digest = hashlib.sha256(bytes(self.settings / "server.store")).hexdigest()[:8]
        self.placeholders = {"$FOLDER": str(stage.folder), "$PATH_DIGEST": digest}
        if isinstance(store, Redis | Postgres):
            self.placeholders["$ADDRESS"] = f"127.0.0.1:{store.port}"

    def files(self) -> str:
        """The lines of each file in the home, as JSON with placeholders."""
        paths = sorted(path for path in self.home.rglob("*") if path.is_file())
        text = json.dumps({str(path.relative_to(self.home)): path.read_text().splitlines() for path in paths}, indent=1)
        for placeholder, value in self.placeholders.items():
            text = text.replace(value, placeholder)
        return text + "\n"

    def reset(self, files: str = "{}", dump: str = "") -> None:
        self.store.replace_with(dump)
        if self.home.exists():
            shutil.rmtree(self.home)
        self.settings.mkdir(parents=True)
        self.stage.working_folder = self.settings
        for placeholder, value in self.placeholders.items():
            files = files.replace(placeholder, value)
        for name, lines in json.loads(files).items():
            path = self.home / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(0o600)
            path.write_text("".join(line + "\n" for line in lines))

    def output(self, arguments: str, **variables: str) -> str:
        done = self.stage.latchkey(arguments, **variables)
        if done.returncode != 0:
            raise RuntimeError(f"`{arguments}` ended with {done.returncode}:\n{done.stderr.decode()}")
        return done.stdout.decode().strip()

    def serve(self, *flags: str) -> str:
        """Whether a server starts, and whether it has recorded a loss of data by the time that it is ready."""
        try:
            self.stage.start_server(*flags)
        except RuntimeError:
            if (code := self.stage.processes["server"].poll()) is None:
                raise
            return f"exits with {code}"
        self.stage.kill("server")
        checked = json.loads(self.stage.latchkey(f"store check --store '{self.store.url}' --json").stdout)
        return "reports a loss" if checked["loss"] else "serves"

    def access(self) -> Results:
        """Whether a server has this store, and the secret and the token of the gateways."""
        lines = (self.settings / "latchkey.env").read_text().splitlines()
        gateways = dict(line.split("=", 1) for line in lines if line.startswith("LATCHKEY_"))
        # The token from `init` would expire.
        token = self.output(f"token create --name ben --role viewer --store '{self.store.url}'", **gateways)
        self.stage.start_server()
        found: Results = {"me.exit": self.stage.latchkey("me", LATCHKEY_ADMIN_TOKEN=token).returncode}
        for name, bearer in {"gateway": gateways["LATCHKEY_TOKEN"], "stranger": "not-the-token-of-a-gateway"}.items():
            headers = {"authorization": f"Bearer {bearer}", "content-type": "application/x-protobuf"}
            found[f"{name}.status"] = send(self.stage.state_port, "POST", STATE_PATH, headers).status
        self.stage.kill("server")
        return found


def folder_of(release: Release, kind: type[Store]) -> Path:
    return release.folder / "installations" / Path(kind.file).stem


def freeze_one(machine: Machine, folder: Path) -> None:
    folder.mkdir(parents=True)

    def save_dump(name: str) -> None:
        (folder / machine.store.file).with_stem(name).write_text(machine.store.dump())

    for name in ("other", "older"):
        machine.reset()
        machine.output(INIT, LATCHKEY_STORE=machine.url)
        save_dump(name)
    machine.stage.start_server()
    machine.stage.processes["server"].terminate()
    machine.stage.processes["server"].wait(PATIENCE_S)
    save_dump("own")
    (folder / "files.json").write_text(machine.files())
    # The mark names the new store, and a file's name would be a path of this machine.
    with Stage(machine.stage.programs) as stage:
        target = Redis(stage, machine.store.programs, [])
        target.start()
        machine.output(f"store copy --move '{machine.store.url}' {target.url}")
    save_dump("moved")


def freeze(programs: Programs, servers: StorePrograms, release: Release) -> None:
    for kind in stores.KINDS:
        with Stage(programs, **UNSET) as stage:
            freeze_one(Machine(stage, kind(stage, servers, [])), folder_of(release, kind))


def observe(machine: Machine, folder: Path) -> Results:
    files = (folder / "files.json").read_text()
    dumps = {path.stem: path.read_text() for path in folder.iterdir() if path.name != "files.json"}
    found: Results = {}
    for name, dump in (dumps | {"empty": ""}).items():
        machine.reset(files, dump)
        found[f"{name}-store"] = machine.serve()

    machine.reset(files, dumps["own"])
    again = machine.stage.latchkey(INIT, LATCHKEY_STORE=machine.url)
    found["init-again.exit"] = again.returncode
    found["init-again.prints-token"] = bool(again.stdout)
    found["init-elsewhere.exit"] = machine.stage.latchkey(f"{INIT} --store sqlite:new.sqlite").returncode

    # Only `settings-path` leads from here to the settings.
    machine.reset(files, dumps["own"])
    machine.stage.working_folder = machine.home
    found |= {f"other-folder.{name}": value for name, value in machine.access().items()}

    # A backup exists and has the store's id, so only the place in `server.store` tells them apart.
    machine.reset(files, dumps["own"])
    machine.output("store backup backup.sqlite")
    found["backup-by-flag"] = machine.serve("--config", "server.toml", "--store", "sqlite:backup.sqlite")
    (machine.settings / "server.toml").write_text("")
    found["emptied-settings"] = machine.serve()
    return found


def run(programs: Programs, servers: StorePrograms, last: Release) -> Results:
    """Installations are stored data, so those of every release count."""
    # A recording that is not finished is in another folder.
    releases = {last, *(Release(folder.parent) for folder in RELEASED.glob("*/installations"))}
    found: Results = {}
    for kind in stores.KINDS:
        with Stage(programs, **UNSET) as stage:
            machine = Machine(stage, kind(stage, servers, []))
            for release in sorted(releases):
                folder = folder_of(release, kind)
                start = f"installations.{release.folder.name}.{folder.name}"
                found |= {f"{start}.{name}": value for name, value in observe(machine, folder).items()}
    return found
