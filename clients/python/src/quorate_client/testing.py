"""A real Quorate node for tests, independent of the test framework."""

import importlib.metadata
import json
import os
import shutil
import subprocess
import tempfile
import threading
from contextlib import ExitStack
from pathlib import Path
from typing import Self

__all__ = ["DevServer"]


def _packaged_server() -> str | None:
    """Finds the wheel's binary, which is on `PATH` only while its environment is activated."""
    try:
        files = importlib.metadata.files("quorate-server") or []
    except importlib.metadata.PackageNotFoundError:
        return None
    return next((shutil.which(str(file.locate())) for file in files if file.name == "quorate"), None)


class DevServer:
    """Starts `quorate dev` on a free loopback port, with a temporary data directory.

    Close it, or use it in `with`. The node also stops if this process dies.

    Args:
        binary: The server binary; by default `QUORATE_BINARY`, the installed `quorate-server` package,
            or `quorate` on `PATH`.
        timeout: The time limit for starting, in seconds.

    Attributes:
        address: The node's address, as `HOST:PORT`.

    Raises:
        FileNotFoundError: There is no such executable.
        RuntimeError: The node did not start. The message includes its log.
    """

    def __init__(self, binary: str | os.PathLike[str] | None = None, *, timeout: float = 60) -> None:
        name = os.fspath(binary or os.environ.get("QUORATE_BINARY") or _packaged_server() or "quorate")
        program = shutil.which(name)
        if program is None:
            raise FileNotFoundError(f"no executable {name!r}; add `quorate` to PATH, or set QUORATE_BINARY")
        with ExitStack() as cleanup:
            directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="quorate-")))
            self._log = directory / "log"
            options = [
                "--listen",
                "127.0.0.1:0",
                f"--folder={directory / 'data'}",
                "--output=json",
                "--stop-with-input",
            ]
            with self._log.open("wb") as log:
                process = subprocess.Popen(
                    [program, "dev", *options], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
                )
            cleanup.enter_context(process)
            # The data is discarded, so a graceful shutdown would only take longer.
            cleanup.callback(process.kill)
            self.address = self._read_address(process, timeout)
            self._cleanup = cleanup.pop_all()

    def log(self) -> str:
        """Returns the running node's log."""
        return self._log.read_text("utf-8", errors="replace")

    def close(self) -> None:
        """Stops the node, and removes its data directory."""
        self._cleanup.close()

    def _read_address(self, process: subprocess.Popen[bytes], timeout: float) -> str:
        assert process.stdout is not None
        watchdog = threading.Timer(timeout, process.kill)
        watchdog.start()
        try:
            return str(json.loads(process.stdout.readline())["address"])
        except KeyError, ValueError:
            raise RuntimeError(
                f"`quorate dev` failed, or did not start within {timeout} s:\n{self.log()}"
            ) from None
        finally:
            watchdog.cancel()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
