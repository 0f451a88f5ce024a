"""Paces the renewals of a token, with one backoff for all calls and streams of a client.

A renewal is a gRPC call with a fresh token, after the callback has failed or a node has refused a token.
Until a node accepts a token again, only one such call at a time is admitted, and the others are deferred. For
example, if the JWT of a disabled user with 100 live queries expires, one of them is refused twice at once,
and then after up to 250 ms, 500 ms and so on, to 5 s. The first success admits them all.
"""

import copy
import random
import time
from dataclasses import dataclass

from ._errors import QuorateError, local_error

_DELAY_MIN_S = 0.25
_DELAY_MAX_S = 5.0
# How long a renewal without a result holds back the next one. Its callback or its node may hang.
_TURN_MAX_S = 2.0
# The interval at which deferred attempts check for the result of a renewal.
_POLL_INTERVAL_S = 0.05
# The number of failures in a row after which the client counts as signed out.
_SIGNED_OUT_FAILURES = 2
TOKEN_REASONS = ("TOKEN_INVALID", "TOKEN_MISSING")

# The global generator belongs to the application, which may have seeded it.
jitter = random.SystemRandom()


@dataclass(frozen=True, slots=True)
class Deferral:
    """Tells an attempt to ask again after `delay` seconds."""

    cause: QuorateError
    delay: float
    failures: int
    # The failures, and the renewal in flight.
    started: int

    def ends_call(self, first: Deferral) -> bool:
        """Whether a renewal that started after the call's first deferral has left the client signed out.

        An earlier one may predate the application's new token.
        """
        return self.failures >= _SIGNED_OUT_FAILURES and self.failures > first.started


class Turn:
    """Admits one gRPC call."""

    def __init__(self, renewals: Renewals, round_number: int) -> None:
        self._renewals: Renewals | None = renewals
        self._round = round_number

    def settle(self, error: QuorateError | None) -> None:
        """Records the call's first result, which is None if the node has accepted the token."""
        if self._renewals is not None:
            self._renewals.record(self._round, error)
            self._renewals = None


class Renewals:
    """The state of a client's token. It is `enabled` if the token comes from a callback."""

    # Of the calls that were admitted in one round, only the first result counts.
    _round = 0
    # None while the token is accepted.
    _cause: QuorateError | None = None
    _failures = 0
    _delay = 0.0
    # When the next renewal may start.
    _due = 0.0
    _renewing = False

    def __init__(self, enabled: bool) -> None:
        self.enabled = enabled

    @property
    def signed_out(self) -> QuorateError | None:
        """The last error, if the client is signed out."""
        return self._cause if self._failures >= _SIGNED_OUT_FAILURES else None

    def timeout_error(self, message: str) -> QuorateError:
        """Explains a timeout behind other calls, which may be waiting for a renewal."""
        if self.signed_out is None:
            return local_error("DEADLINE_EXCEEDED", message)
        error = copy.copy(self.signed_out)
        error.__cause__ = self.signed_out.__cause__
        return error

    def admit(self) -> Turn | Deferral:
        if self._cause is not None:
            now = time.monotonic()
            if now < self._due:
                delay = _POLL_INTERVAL_S if self._renewing else self._due - now
                return Deferral(self._cause, delay, self._failures, self._failures + self._renewing)
            self._renewing, self._due = True, now + _TURN_MAX_S
        return Turn(self, self._round)

    def record(self, round_number: int, error: QuorateError | None) -> None:
        if not self.enabled or round_number != self._round:
            return
        self._renewing, self._due = False, time.monotonic()
        if error is None and self._cause is not None:
            self._round, self._cause, self._failures, self._delay = self._round + 1, None, 0, 0
        elif error is not None and error.reason in TOKEN_REASONS:
            self._round, self._cause, self._failures = self._round + 1, error, self._failures + 1
            if self._failures > 1:
                self._delay = min(max(2 * self._delay, _DELAY_MIN_S), _DELAY_MAX_S)
                self._due += self._delay * jitter.uniform(0.5, 1)

    def stream_ended(self, error: QuorateError) -> None:
        """Records an established stream's error. If its token has expired, so have those of the others."""
        if self.enabled and self._cause is None and error.reason in TOKEN_REASONS:
            self._round, self._cause = self._round + 1, error
