"""Argon2id, then HKDF, written from the WIT alone."""

import json
import re

from componentize_py_types import Err
from wit_world import exports
from wit_world.exports.configuration import Attribute, AttributeType, Descriptor
from wit_world.exports.key_provider import Error_InvalidMetadata, Provided
from wit_world.imports.handles import HashFunction, random_bytes
from wit_world.imports.kdf import argon2id, hkdf


class Configuration(exports.Configuration):
    def describe(self):
        passphrase = Attribute("passphrase", AttributeType.PASSPHRASE, True, None, "A passphrase.")
        return Descriptor("acme", "1.0.0", [passphrase])

    def check(self, attributes):
        pass


class KeyProvider(exports.KeyProvider):
    def provide(self, attributes, keys, metadata):
        text = random_bytes(32).hex() if metadata is None else json.loads(metadata).get("salt")
        if not isinstance(text, str) or not re.fullmatch("[0-9a-f]{64}", text):
            raise Err(Error_InvalidMetadata("invalid salt"))
        salt = bytes.fromhex(text)
        root = argon2id(dict(keys)["passphrase"], salt, 19456, 2, 1, 32)
        key = hkdf(root, salt, b"state", 32, HashFunction.SHA256)
        return Provided(key, json.dumps({"salt": text}))
