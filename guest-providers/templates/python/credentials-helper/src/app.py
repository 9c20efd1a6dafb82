"""The `{{name}}` credentials helper is read-only, and serves the tokens in
keyhost's configuration.
"""

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.configuration import Descriptor
from wit_world.exports.credentials_helper import Answer, Answer_Configured


class Configuration(exports.Configuration):
    """Declares and validates the block's attributes."""

    def describe(self) -> Descriptor:
        return Descriptor(id="{{name}}", version="0.1.0", attributes=[])

    def check(self, attributes: str) -> None:
        """The host's validation of the attributes is sufficient."""


class CredentialsHelper(exports.CredentialsHelper):
    """Selects the token for a client without seeing it."""

    def get(self, attributes, keys, host) -> Answer:
        # keyhost looks up the token by host name.
        return Answer_Configured()

    def may_store(self, attributes, host) -> None:
        raise Err("this helper is read-only; change the token in keyhost's configuration")

    may_forget = may_store
