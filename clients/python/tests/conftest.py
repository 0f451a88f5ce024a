import os
from pathlib import Path

import pytest

from quorate_client import Group
from quorate_client.pytest_plugin import GroupFactory


@pytest.fixture
def component() -> Path:
    return Path(os.environ["QUORATE_PLUGINS"], "counter.wasm")


@pytest.fixture
def counter(quorate_group: GroupFactory, component: Path) -> Group:
    return quorate_group(component)


@pytest.fixture
def retaining(quorate_group: GroupFactory, component: Path) -> Group:
    return quorate_group(component, event_retention_ms=3_600_000)
