"""End users in a raw plugin.

They can call it only if quorate.toml has imports = ["user"]. It must then check the caller of every command and query.
"""

from ._host import claims

__all__ = ["claims"]
