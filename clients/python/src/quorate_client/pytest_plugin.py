"""Fixtures that pytest loads automatically when this package is installed."""

import hashlib
import os
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol

import pytest

from ._blocking import Client, Group
from .testing import DevServer


class GroupFactory(Protocol):
    """The type of the `quorate_group` fixture."""

    def __call__(self, component: str | os.PathLike[str], /, **limits: int) -> Group:
        """Uploads a component file, and creates a group with a unique name that runs it."""


@pytest.fixture(scope="session")
def quorate_server() -> Iterator[DevServer]:
    """A `quorate dev` node that all tests share."""
    with DevServer() as server:
        yield server


@pytest.fixture
def quorate_client(quorate_server: DevServer) -> Iterator[Client]:
    """A blocking client for `quorate_server`."""
    with Client(quorate_server.address) as client:
        yield client


@pytest.fixture
def quorate_group(quorate_client: Client) -> GroupFactory:
    """Creates isolated groups: `quorate_group("counter.wasm", event_retention_ms=60_000)`."""

    def create(component: str | os.PathLike[str], /, **limits: int) -> Group:
        content = Path(component).read_bytes()
        plugin = f"test/plugin-{hashlib.sha256(content).hexdigest()[:16]}@1"
        quorate_client.upload_plugin(plugin, content)
        return quorate_client.create_group(f"test/group-{uuid.uuid4().hex}", plugin, limits=limits)

    return create
