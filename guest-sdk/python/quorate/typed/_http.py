"""HTTP requests and responses, in the message format of endpoints: a line of JSON, and then the body."""

from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

from . import _json
from ._codec import derive

ENDPOINT_PREFIX = "endpoint:"


@dataclass(frozen=True)
class HttpRequest:
    """A request for `Context.fetch`. `path` starts with `/`, and is relative to the endpoint's base URL."""

    method: str
    path: str
    _: KW_ONLY
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes | str = b""
    #: A JSON value to send in place of `body`. The content type then defaults to `application/json`.
    json: Any = None


@dataclass(frozen=True)
class HttpResponse:
    """The result of `Context.fetch`, for any final status. Header names are in lowercase."""

    status: int
    _: KW_ONLY
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    #: Whether the body was cut, because the whole response exceeded 32 KiB.
    truncated: bool = False

    def text(self) -> str:
        """Decodes the body as UTF-8, and replaces invalid bytes."""
        return self.body.decode(errors="replace")

    def json(self) -> Any:
        """Parses the body. Raises `ValueError` if it is truncated, invalid, or nested more than 64 levels deep."""
        if self.truncated:
            raise ValueError("the response's body is truncated")
        return _json.parse_untrusted(self.body)


@dataclass
class _RequestLine:
    method: str
    path: str
    headers: dict[str, str] | None


_REQUEST_LINE, _RESPONSE_LINE, _ANY = derive(_RequestLine), derive(HttpResponse), derive(Any)


def encode_request(request: HttpRequest) -> bytes:
    if not isinstance(request, HttpRequest):
        raise TypeError(f"expected an HttpRequest, not {type(request).__name__}")
    headers = dict(request.headers)
    body = request.body.encode() if isinstance(request.body, str) else request.body
    if not isinstance(body, (bytes, bytearray, memoryview)):
        raise TypeError(f"an HTTP body is bytes or a str, not {type(body).__name__}; pass a JSON value as `json`")
    if request.json is not None:
        if body:
            raise ValueError("an HTTP request takes either `json` or `body`")
        body = _ANY.dump(request.json, "`json` of an HTTP request")
        if "content-type" not in map(str.lower, headers):
            headers["content-type"] = "application/json"
    line = _REQUEST_LINE.dump(_RequestLine(request.method, request.path, headers or None), "HTTP request")
    if not request.path.startswith("/"):
        raise ValueError(f"the path {request.path!r:.80} must start with `/`; the gateway supplies the base URL")
    return line + b"\n" + body if body else line


def decode_response(reply: bytes) -> HttpResponse:
    line, _, body = reply.partition(b"\n")
    head = _RESPONSE_LINE.load(_json.parse_untrusted(line))
    return HttpResponse(head.status, headers=head.headers, body=body, truncated=head.truncated)
