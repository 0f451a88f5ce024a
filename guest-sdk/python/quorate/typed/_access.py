"""Decides who may call a method, and identifies end users."""

from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, cast

from .._host import caller, claims
from . import _json
from ._declarations import Forbidden, Method


@dataclass(frozen=True)
class User:
    """An end user, who authenticated with a JWT."""

    #: The name of the issuer within the tenant.
    issuer: str
    #: The JWT's `sub`, which is unique within its issuer.
    subject: str
    _claims: str = field(repr=False, compare=False)

    @cached_property
    def claims(self) -> dict[str, Any]:
        """The claims that the issuer selects. They are decoded at the first use."""
        return cast("dict[str, Any]", _json.parse(self._claims.encode()))


def current_user() -> User | None:
    if (text := claims()) is None:
        return None
    issuer, _, subject = caller().get().name.removeprefix("user:").partition(":")
    return User(issuer, subject, text)


# The toolchain imports `user` only if _machine.py calls this function by name.
def check_access(method: Method) -> None:
    if claims() is not None:
        kind = "user"
    elif not method.access:
        return
    else:
        identity = caller().get()
        kind = "group" if identity is not None and identity.role == "group" else "token"
    if kind not in method.access:
        raise Forbidden(f"a {kind} may not call {method.name}")
