"""Regenerates the protobuf messages in `quorate_client._proto`."""

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PROTOS = ROOT.parents[1] / "proto/proto"
TARGET = ROOT / "src/quorate_client/_proto"
FILES = ["commands", "consumers", "groups", "outbox", "plugins", "quorate", "ranges"]


def relocate(source: str, module: str) -> str:
    """Moves generated code out of the package `quorate`, which is the guest SDK, and into a private pool."""
    return (
        source.replace("from quorate.v1 import", "from . import")
        .replace(f"'quorate.v1.{module}'", "__name__")
        .replace("from google.protobuf import descriptor_pool as _descriptor_pool", "from . import POOL")
        .replace("_descriptor_pool.Default()", "POOL")
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if a file is out of date")
    check = parser.parse_args().check
    with tempfile.TemporaryDirectory() as output:
        options = [f"-I{PROTOS}", f"--python_out={output}", f"--pyi_out={output}"]
        sources = [f"quorate/v1/{name}.proto" for name in FILES]
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", *options, *sources], check=True)
        for file in Path(output, "quorate/v1").iterdir():
            source, target = relocate(file.read_text("utf-8"), file.stem), TARGET / file.name
            if not check:
                target.write_text(source, "utf-8")
            elif not target.exists() or target.read_text("utf-8") != source:
                sys.exit(f"{target} is out of date; run `{sys.executable} {Path(__file__).resolve()}`")


if __name__ == "__main__":
    main()
