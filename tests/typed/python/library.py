"""Probe methods for the parts of Python's standard library that load files on first use."""

import email
import importlib
import time
import uuid
from collections import Counter
from datetime import datetime
from zoneinfo import ZoneInfo, available_timezones

from quorate.typed import Machine, QueryContext, query


class Library(Machine):
    @query
    def local_time(self, ctx: QueryContext, text: str, zone: str) -> datetime:
        return datetime.strptime(text, "%d %B %Y %H:%M").replace(tzinfo=ZoneInfo(zone))

    @query
    def has_zone(self, ctx: QueryContext, zone: str) -> bool:
        return zone in available_timezones()

    @query
    def encode(self, ctx: QueryContext, text: str, codec: str) -> str:
        return text.encode(codec).hex()

    @query
    def lazy_imports(self, ctx: QueryContext) -> list[str]:
        return [
            Counter("abb").most_common(1)[0][0],
            str(uuid.uuid5(uuid.NAMESPACE_DNS, "python.org")),
            email.message_from_string("Subject: tea\n\n").as_string().strip(),
        ]

    @query
    def load(self, ctx: QueryContext, module: str) -> None:
        importlib.import_module(module)

    @query
    def raise_group(self, ctx: QueryContext) -> None:
        raise ExceptionGroup("invalid card", [ValueError("no number"), KeyError("holder")])

    @query
    def has_one_clock(self, ctx: QueryContext) -> bool:
        return time.process_time() == time.monotonic()
