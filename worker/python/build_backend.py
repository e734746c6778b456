"""Builds the package (PEP 517) without a download. As a program: build_backend.py DIRECTORY."""

from __future__ import annotations

import base64
import hashlib
import io
import sys
import tarfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
# The source archive has a copy of the repository's license.
LICENSE = HERE / "LICENSE" if (HERE / "LICENSE").exists() else HERE / "../../LICENSE"
# The version of internal/source, as PEP 440 spells it. TestLibraryVersions compares the two.
VERSION = "0.6.0.dev0"
STEM = f"holdfast_worker-{VERSION}"
METADATA = f"""\
Metadata-Version: 2.1
Name: holdfast-worker
Version: {VERSION}
Summary: Own chains of a Holdfast pool
License: Apache-2.0
Classifier: Typing :: Typed
Requires-Python: >=3.9
Description-Content-Type: text/markdown

{(HERE / "README.md").read_text(encoding="utf-8")}""".encode()
WHEEL = b"""\
Wheel-Version: 1.0
Generator: holdfast
Root-Is-Purelib: true
Tag: py3-none-any
"""


def read(*patterns: str) -> dict[str, bytes]:
    """Return the files of the package, and those that match further patterns, by their names."""
    patterns += ("holdfast_worker/*.py", "holdfast_worker/py.typed")
    paths = sorted(path for pattern in patterns for path in HERE.glob(pattern))
    return {path.relative_to(HERE).as_posix(): path.read_bytes() for path in paths}


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    """Write the wheel, and return its name. The same source gives the same bytes."""
    files = read()
    files[f"{STEM}.dist-info/METADATA"] = METADATA
    files[f"{STEM}.dist-info/WHEEL"] = WHEEL
    files[f"{STEM}.dist-info/LICENSE"] = LICENSE.read_bytes()
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{STEM}.dist-info/RECORD"] = f"{record}{STEM}.dist-info/RECORD,,\n".encode()
    name = f"{STEM}-py3-none-any.whl"
    with zipfile.ZipFile(Path(wheel_directory, name), "w") as wheel:
        for path, data in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Write the source archive, and return its name."""
    files = read("pyproject.toml", "build_backend.py", "README.md")
    files["PKG-INFO"] = METADATA
    files["LICENSE"] = LICENSE.read_bytes()
    name = f"{STEM}.tar.gz"
    with tarfile.open(Path(sdist_directory, name), "w:gz") as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(f"{STEM}/{path}")
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return name


if __name__ == "__main__":
    print(build_wheel(sys.argv[1]))
