"""The template and the manual's examples."""

import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

from quorate.typed.testing import Harness

SDK = Path(__file__).parents[1]


def test_the_template_passes_its_unit_test() -> None:
    command, env = [sys.executable, "-B", "-m", "unittest"], os.environ | {"PYTHONPATH": str(SDK)}
    ran = subprocess.run(command, cwd=SDK / "template/typed", env=env, capture_output=True, text=True)
    assert ran.returncode == 0 and "Ran 1 test" in ran.stderr, ran.stderr


def test_the_manual_s_plugin_runs_and_migrates() -> None:
    page = (SDK / "../../docs/plugins/typed-python.md").read_text("utf-8").partition("## Generated client")[0]
    scope: dict[str, Any] = {}
    exec("".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL)), scope)
    scope["test_a_hold_expires"]()
    scope["test_a_paid_order_is_confirmed"]()
    group = Harness(scope["Seats"])
    group.call(scope["Seats"].hold, "hamlet", "A1")
    group.upgrade(scope["NamedSeats"])
    assert any(b'"customer":"unknown"' in row for row in group.store.values())
    shop, order = scope["Shop"], scope["Order"]("open", 100, "c")
    group = Harness(shop)
    group.call(shop.save, 1, order)
    assert group.call(shop.large).rows[0].value == group.call(shop.find, "c") == order
