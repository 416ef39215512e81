"""Installs pinned packages of conda-forge: `conda.py PINS FOLDER`.

It uses rattler, the conda project's own library, so that you need neither conda nor micromamba.
rattler rejects a file with another hash, and runs no script of a package.
"""

import asyncio
import sys
import tempfile
from pathlib import Path

from rattler import Channel, PackageRecord, RepoDataRecord, install
from rattler.package import BuildString

CHANNEL = Channel("conda-forge").base_url.rstrip("/")


def record(line: str) -> RepoDataRecord:
    """Reads a line such as `linux-64/nodejs-26.10.0-ha5cdc1e_0.conda SHA256`."""
    path, sha256 = line.split()
    platform, file = path.split("/")
    name, version, build = file.removesuffix(".conda").removesuffix(".tar.bz2").rsplit("-", 2)
    package = PackageRecord(name, version, BuildString(build), 0, platform, sha256=bytes.fromhex(sha256))
    return RepoDataRecord(package, file, f"{CHANNEL}/{path}", CHANNEL)


def main(pins: Path, folder: Path) -> None:
    records = [record(line) for line in pins.read_text().splitlines() if not line.startswith("#")]
    # In the same file system, so that rattler links the files instead of copying them.
    with tempfile.TemporaryDirectory(dir=folder) as cache:
        asyncio.run(install(records, folder, Path(cache), execute_link_scripts=False, show_progress=False))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
