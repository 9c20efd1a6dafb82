"""The `{{name}}` key provider: a key derived from a passphrase with PBKDF2-SHA512
and a random salt, which is stored in the metadata.
"""

import json
import re

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.configuration import Attribute, AttributeType, Descriptor
from wit_world.exports.key_provider import Error_InvalidMetadata, Provided
from wit_world.imports.derivation import pbkdf2
from wit_world.imports.handles import HashFunction, random_bytes

ITERATIONS = 600_000

# In bytes.
KEY_LENGTH = 32
SALT_LENGTH = 32


class Configuration(exports.Configuration):
    """Declares and validates the block's attributes."""

    def describe(self) -> Descriptor:
        passphrase = Attribute(
            name="passphrase",
            kind=AttributeType.PASSPHRASE,
            required=True,
            default=None,
            description="The passphrase, at least 16 bytes.",
        )
        return Descriptor(id="{{name}}", version="0.1.0", attributes=[passphrase])

    def check(self, attributes: str) -> None:
        """The host's validation of the attributes is sufficient."""


class KeyProvider(exports.KeyProvider):
    """Derives the keys. They and the passphrase are opaque handles."""

    def provide(self, attributes, keys, metadata) -> Provided:
        salt = random_bytes(SALT_LENGTH) if metadata is None else salt_of(metadata)
        passphrase = dict(keys)["passphrase"]
        key = pbkdf2(passphrase, salt, ITERATIONS, KEY_LENGTH, HashFunction.SHA512)
        return Provided(key, json.dumps({"salt": salt.hex()}))


def salt_of(metadata: str) -> bytes:
    """Reads the salt from stored metadata, which is untrusted."""
    salt = json.loads(metadata).get("salt")
    if not isinstance(salt, str) or not re.fullmatch("[0-9a-f]{64}", salt):
        raise Err(Error_InvalidMetadata("salt must be 64 lower-case hex digits"))
    return bytes.fromhex(salt)
