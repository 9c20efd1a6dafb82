"""The `{{name}}` ephemeral resource: a random password that is generated on demand
and never stored.
"""

import json

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.configuration import Attribute, AttributeType, Descriptor
from wit_world.exports.ephemeral_resource import Lease, Opened, Output, OutputType, Part_Secret
from wit_world.imports.outputs import Encoding, random

# In bytes.
MINIMUM_LENGTH = 16
MAXIMUM_LENGTH = 1024


class Configuration(exports.Configuration):
    """Declares and validates the block's attributes."""

    def describe(self) -> Descriptor:
        length = Attribute(
            name="length",
            kind=AttributeType.NUMBER,
            required=False,
            default="24",
            description="The number of random bytes in the password.",
        )
        return Descriptor(id="{{name}}", version="0.1.0", attributes=[length])

    def check(self, attributes: str) -> None:
        length = json.loads(attributes)["length"]
        # JSON numbers can be fractional.
        if type(length) is not int or not MINIMUM_LENGTH <= length <= MAXIMUM_LENGTH:
            raise Err(f"length must be an integer from {MINIMUM_LENGTH} to {MAXIMUM_LENGTH}")


class EphemeralResource(exports.EphemeralResource):
    """Asks the host for a password, and gets an opaque handle."""

    def outputs(self) -> list[Output]:
        return [
            Output(
                name="password",
                kind=OutputType.SECRET_TEXT,
                description="The password: random bytes in URL-safe base64.",
            )
        ]

    def open(self, attributes, keys, now) -> Opened:
        password = random(json.loads(attributes)["length"], Encoding.BASE64_URL)
        # The password does not expire, so the lease is empty.
        lease = Lease(private="", renew_at=None, ends_at=None)
        return Opened(values="{}", secrets=[("password", [Part_Secret(password)])], lease=lease)

    def renew(self, private, now) -> Lease:
        raise Err("there is no lease to renew")

    def close(self, private) -> None:
        """There is nothing to clean up."""
