"""Derives a key from a fetched secret, and leaves the errors of `fetch` to the SDK."""

import json

from componentize_py_types import Err
from fetch import fetch
from wit_world import exports
from wit_world.exports.configuration import Attribute, AttributeType, Descriptor
from wit_world.exports.key_provider import Error_InvalidMetadata, Provided
from wit_world.imports.handles import HashFunction, Key, random_bytes
from wit_world.imports.kdf import hkdf
from wit_world.imports.secrets import conceal_key


class Configuration(exports.Configuration):
    def describe(self) -> Descriptor:
        address = Attribute("address", AttributeType.STRING, True, None, "The store's URL.")
        return Descriptor(id="my-store", version="0.1.0", attributes=[address])

    def check(self, attributes: str) -> None:
        """`fetch` rejects an invalid address."""


class KeyProvider(exports.KeyProvider):
    def provide(self, attributes: str, keys: list[tuple[str, Key]], metadata: str | None) -> Provided:
        salt = random_bytes(32).hex() if metadata is None else json.loads(metadata).get("salt")
        if not isinstance(salt, str):
            raise Err(Error_InvalidMetadata("invalid salt"))

        response = fetch("GET", json.loads(attributes)["address"] + "/secret")
        if response.status != 200:
            raise Err(f"the store returned status {response.status}")

        key = hkdf(conceal_key(response.body), salt.encode(), b"my-store", 32, HashFunction.SHA256)
        return Provided(key, json.dumps({"salt": salt}))
