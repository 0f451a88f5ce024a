"""pgbench's default transaction, and pages of its history. ../README.md specifies the methods."""

from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from itertools import islice
from typing import Literal

from quorate.typed import Context, Machine, Page, QueryContext, Table, command, query

TELLERS = 10
FILLER = " " * 84
SUM_ROWS_MAX = 500


@dataclass
class Holder:
    bid: int
    balance: int
    filler: str


@dataclass
class Branch(Holder):
    changes: int


@dataclass
class Change:
    tid: int
    bid: int
    aid: int
    delta: int
    mtime: datetime


@dataclass
class Line:
    id: int
    account: int
    amount: int
    time: datetime


@dataclass
class Sum:
    total: int
    rows: int
    last: int


@dataclass
class Plain:
    amount: int
    kind: str
    note: str
    fee: int


class Kind(Enum):
    CREDIT = "credit"
    DEBIT = "debit"


# A type hint cannot declare bounds.
@dataclass
class Rich:
    amount: int
    kind: Kind
    note: str | None = None
    fee: int = 0


class Bank(Machine):
    accounts = Table[int, Holder]("accounts")
    tellers = Table[int, Holder]("tellers")
    branches = Table[int, Branch]("branches")
    history = Table[int, Change]("history")
    plain = Table[int, Plain]("plain")
    rich = Table[int, Rich]("rich")

    @command
    def load(self, ctx: Context, first: int, count: int) -> None:
        empty = Holder(0, 0, FILLER)
        for id in range(first, first + count):
            self.accounts.put(ctx, id, empty)
            if id < TELLERS:
                self.tellers.put(ctx, id, empty)
            if id == 0:
                self.branches.put(ctx, id, Branch(0, 0, FILLER, 0))

    @command
    def transact(self, ctx: Context, aid: int, tid: int, delta: int) -> int:
        account = self.accounts.get(ctx, aid)
        teller = self.tellers.get(ctx, tid)
        branch = self.branches.get(ctx, 0)
        if account is None or teller is None or branch is None:
            raise LookupError("the account or the teller is not loaded")
        change = branch.changes
        account.balance += delta
        teller.balance += delta
        branch.balance += delta
        branch.changes += 1
        self.accounts.put(ctx, aid, account)
        self.tellers.put(ctx, tid, teller)
        self.branches.put(ctx, 0, branch)
        self.history.put(ctx, change, Change(tid, 0, aid, delta, ctx.time))
        return account.balance

    @query
    def statement(self, ctx: QueryContext, first: int) -> Page[int, Change]:
        return self.history.page(ctx, gte=first)

    @query
    def lines(self, ctx: QueryContext, first: int) -> list[Line]:
        rows = self.history.page(ctx, gte=first).rows
        return [Line(row.key, row.value.aid, row.value.delta, row.value.mtime) for row in rows]

    @query
    def sum(self, ctx: QueryContext, table: Literal["accounts", "tellers", "branches", "history"], first: int) -> Sum:
        result = Sum(0, 0, 0)
        for key, row in islice(getattr(self, table).items(ctx, gte=first), SUM_ROWS_MAX):
            result.total += row.delta if isinstance(row, Change) else row.balance
            result.rows += 1
            result.last = key
        return result

    @command
    def swap_plain(self, ctx: Context, id: int, row: Plain) -> Plain | None:
        previous = self.plain.get(ctx, id)
        self.plain.put(ctx, id, row)
        return previous

    @command
    def swap_rich(self, ctx: Context, id: int, row: Rich) -> Rich | None:
        previous = self.rich.get(ctx, id)
        self.rich.put(ctx, id, row)
        return previous

    @query
    def page_plain(self, ctx: QueryContext, limit: int) -> Page[int, Plain]:
        return self.plain.page(ctx, limit=limit)

    @query
    def page_rich(self, ctx: QueryContext, limit: int) -> Page[int, Rich]:
        return self.rich.page(ctx, limit=limit)

    @query
    def values_plain(self, ctx: QueryContext, limit: int) -> list[Plain]:
        return [row.value for row in self.plain.page(ctx, limit=limit).rows]

    @query
    def values_rich(self, ctx: QueryContext, limit: int) -> list[Rich]:
        return [row.value for row in self.rich.page(ctx, limit=limit).rows]
