"""A starter plugin with named counters."""

from dataclasses import dataclass

from quorate.typed import Context, Event, Machine, Page, QueryContext, Rejection, Table, command, query


@dataclass
class Added:
    name: str
    total: int


@dataclass
class StoredCounter:
    value: int


class Negative(Rejection):
    """A counter cannot be negative."""


class Counters(Machine):
    counters = Table[str, int]("counters")
    added = Event[Added]("added")

    @command
    def add(self, ctx: Context, name: str, amount: int) -> int:
        """Adds to a counter, and returns its total."""
        total = (self.counters.get(ctx, name) or 0) + amount
        if total < 0:
            raise Negative()
        self.counters.put(ctx, name, total)
        ctx.emit(self.added, Added(name, total))
        return total

    @query(name="list")
    def list_counters(self, ctx: QueryContext, after: str | None = None, limit: int = 100) -> Page[str, int]:
        """Returns a page of counters, ordered by name."""
        return self.counters.page(ctx, after, limit)

    @query
    def valid(self, ctx: QueryContext, rows: list[StoredCounter]) -> bool:
        """The invariant in simulation.toml: no counter is negative."""
        return all(row.value >= 0 for row in rows)
