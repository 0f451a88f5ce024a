"""Delivers messages between the harnesses of a unit test."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .. import Caller, Group
from ..messages import Outcome
from . import _json
from ._http import ENDPOINT_PREFIX, HttpRequest, HttpResponse
from ._messages import Message, check_group, endpoint_destination

if TYPE_CHECKING:
    from .testing import Harness

#: The tenant of a group whose name has none.
TENANT = "test"
PAYLOAD_BYTES_MAX = 32 << 10
_RETRIED_STATUSES = (429, *range(500, 600))
_ROUNDS_MAX = 1000
_MESSAGES_MAX = 10_000


@dataclass(frozen=True, eq=False)
class Sent:
    """A message that has no outcome yet."""

    #: The routing key of the call that sent it.
    origin: str
    #: `NAME`, `TENANT/NAME` or `endpoint:NAME`.
    to: str
    #: Equal to what the stub returns for the same arguments.
    message: Message[Any]
    #: The encoded call of the callback, or empty.
    tag: bytes

    @property
    def callback(self) -> str | None:
        """The callback's name."""
        return _json.parse(self.tag)["method"] if self.tag else None

    @property
    def request(self) -> HttpRequest:
        """The request of a message to an endpoint. Its content is in `body`, even if it was passed as `json`."""
        if not self.to.startswith(ENDPOINT_PREFIX):
            raise TypeError(f"the message to {self.to} is not an HTTP request")
        line, _, body = self.message.command.partition(b"\n")
        return HttpRequest(**_json.parse(line), body=body)


class Network:
    """Joins harnesses under the names `NAME` or `TENANT/NAME`. The default tenant is `test`. No grants are needed."""

    def __init__(self, groups: Mapping[str, "Harness"]) -> None:
        self._groups: dict[str, Harness] = {}
        self._endpoints: dict[str, Callable[[HttpRequest], HttpResponse | None]] = {}
        for name, group in groups.items():
            self.join(name, group)

    def join(self, name: str, group: "Harness") -> None:
        """Adds a group, whose `ctx.group()` then has this name."""
        check_group(name)
        name = _qualified(name, TENANT)
        if name in self._groups or group in self._groups.values():
            raise ValueError(f"cannot join {name}: each name and each harness can join only once")
        self._groups[name] = group
        group._group = Group(len(self._groups), name)

    def serve(self, endpoint: str, handler: Callable[[HttpRequest], HttpResponse | None]) -> None:
        """Answers all groups' calls of an endpoint. The outcome is unknown for None, 429 and 5xx."""
        self._endpoints[endpoint_destination(endpoint)] = handler

    def deliver(self) -> None:
        """Delivers messages and runs their callbacks, until only messages to absent names are pending.

        Each round of callbacks advances all groups by 10 ms. A receiver's unexpected exception is logged, and becomes
        `$TRAPPED`. That of a callback or a handler propagates. Raises `RuntimeError` for a loop of messages.
        """
        groups, delivered = self._groups.values(), 0
        for _ in range(_ROUNDS_MAX):
            count = sum(self._deliver(group, sent) for group in groups for sent in group.pending)
            if any(group._has_callbacks() for group in groups):
                for group in groups:
                    group._tick()
            elif not count:
                return
            if (delivered := delivered + count) > _MESSAGES_MAX:
                break
        raise RuntimeError(f"the groups are still sending after {delivered} messages; look for a loop")

    def _deliver(self, sender: "Harness", sent: Sent) -> bool:
        tenant, name = sender._group.name.split("/")
        if handler := self._endpoints.get(sent.to):
            response = handler(sent.request)
            if response is None or response.status in _RETRIED_STATUSES:
                answer = (Outcome.UNKNOWN, b"")
            else:
                answer = (Outcome.REPLY, encode_response(response))
        elif receiver := self._groups.get(_qualified(sent.to, tenant)):
            if not receiver._group.name.startswith(f"{tenant}/"):
                name = sender._group.name
            answer = receiver._receive(Caller(tenant, f"group:{name}", "group"), sent.message)
        else:
            return False
        sender._record_answer(sent, *answer)
        return True


def _qualified(name: str, tenant: str) -> str:
    return name if "/" in name else f"{tenant}/{name}"


def encode_response(response: object) -> bytes:
    """Encodes and truncates a response as the gateway does."""
    if not isinstance(response, HttpResponse):
        raise TypeError(f"expected an HttpResponse, not {type(response).__name__}")
    head = {"status": response.status, "headers": {name.lower(): text for name, text in response.headers.items()}}
    if response.truncated or len(_json.dump(head)) + 1 + len(response.body) > PAYLOAD_BYTES_MAX:
        head["truncated"] = True
    return (_json.dump(head) + b"\n" + response.body)[:PAYLOAD_BYTES_MAX]
