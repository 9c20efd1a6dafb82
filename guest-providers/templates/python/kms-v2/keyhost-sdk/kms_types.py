"""The JSON objects of wit/kms-provider-v2.wit, which documents each property."""

from collections.abc import Mapping
from typing import Literal, Required, TypedDict

Authentication = Literal[
    "none",
    "bearer",
    "basic",
    "x-auth-token",
    "x-api-key",
    "x-ncp-ocapi-token",
    "x-token-auth",
    "body-token",
    "exoscale",
    "oci",
]


class Service(TypedDict, total=False):
    """The result of `describe_service`.

    Put a field that names the key or the algorithm in both `wrap_fields` and
    `fixed_unwrap_fields`. Stored metadata controls the values of `unwrap_fields`.
    """

    wrap_url: Required[str]
    unwrap_url: Required[str]
    authentication: Required[Authentication]
    wrap_fields: dict[str, str | int]
    fixed_unwrap_fields: dict[str, str | int]
    unwrap_fields: list[str]
    key_field: str
    response_key_field: str
    encoding: Literal["base64", "base64url"]
    wrap_object: str
    unwrap_object: str
    response_object: str
    key_id_field: str
    key_id: str
    headers: dict[str, str]
    wrap_media_type: str
    unwrap_media_type: str
    symmetric: bool


class UnwrapRequest(TypedDict, total=False):
    """The result of `unwrap`."""

    fields: Required[Mapping[str, str | int]]
    version: str
