"""Encrypts or decrypts a state with a vendor's own SDK, independently of keyhost.

Usage: sdk.py gcp_kms|scaleway_kms encrypt|decrypt URL TOKEN KEY < INPUT
"""

import json
import os
import sys
import warnings
from base64 import b64decode, b64encode

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

provider, verb, url, token, name = sys.argv[1:]
source, target = ("plaintext", "ciphertext") if verb == "encrypt" else ("ciphertext", "plaintext")


def text(data):
    return b64encode(data).decode()


def google(data):
    from google.cloud.kms_v1.services import key_management_service as kms
    from google.oauth2.credentials import Credentials

    # protobuf decodes the standard Base64 of its JSON format with Python's URL-safe decoder.
    warnings.filterwarnings("ignore", category=FutureWarning, module="google.protobuf")
    transport = kms.transports.KeyManagementServiceRestTransport(host=url.removeprefix("http://"), url_scheme="http", credentials=Credentials(token))
    call = getattr(kms.KeyManagementServiceClient(transport=transport), verb)
    return getattr(call({"name": name, source: data, "additional_authenticated_data": b"aad"}), target)


def scaleway(data):
    from scaleway import Client
    from scaleway.key_manager.v1alpha1 import KeyManagerV1Alpha1API

    client = Client(api_url=url, access_key="SCW" + "X" * 17, secret_key=token)
    call = getattr(KeyManagerV1Alpha1API(client), verb)
    response = call(region="fr-par", key_id=name, associated_data=text(b"aad"), **{source: text(data)})
    return b64decode(getattr(response, target))


service = {"gcp_kms": google, "scaleway_kms": scaleway}[provider]
address = f"key_provider.{provider}.main"
data = sys.stdin.buffer.read()
state = json.loads(data)
if verb == "encrypt":
    key, nonce = os.urandom(32), os.urandom(12)
    envelope = {
        "serial": state["serial"],
        "lineage": state["lineage"],
        "meta": {address: text(json.dumps({"ciphertext": text(service(key))}).encode())},
        "encrypted_data": text(nonce + AESGCM(key).encrypt(nonce, data, None)),
        "encryption_version": "v0",
    }
    print(json.dumps(envelope))
else:
    key = service(b64decode(json.loads(b64decode(state["meta"][address]))["ciphertext"]))
    data = b64decode(state["encrypted_data"])
    sys.stdout.buffer.write(AESGCM(key).decrypt(data[:12], data[12:], None))
