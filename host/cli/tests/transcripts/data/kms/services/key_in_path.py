"""The wrap and unwrap operations of services that name the key in the URL."""

import os
import re

import account
from account import KEY_RING, TENANT
from credentials import (
    verify_basic,
    verify_bearer,
    verify_certificate,
    verify_exoscale,
    verify_token,
)
from keys import Key
from protocol import binary, encode, require, route

NAME = "([^/:]+)"


def transform(request, key, media_type="application/json"):
    """The most common shape: `plaintext` becomes `ciphertext`, and the reverse."""
    if request.step == "wrap":
        return {"ciphertext": encode(key.seal(request.json({"plaintext": binary}, media_type)["plaintext"]))}
    return {"plaintext": encode(key.unseal(request.json({"ciphertext": binary}, media_type)["ciphertext"]))}


@route("yandex", "wrap", f"/kms/v1/keys/{NAME}:encrypt")
@route("yandex", "unwrap", f"/kms/v1/keys/{NAME}:decrypt")
def yandex(request, name):
    verify_bearer(request)
    key = Key(request, name)
    return {"keyId": name, "versionId": f"version{key.latest}", **transform(request, key)}


STACKIT = rf"/v1/projects/{TENANT}/regions/eu01/keyrings/{KEY_RING}/keys/{NAME}/versions/(\d+)"


@route("stackit", "wrap", f"{STACKIT}/encrypt")
@route("stackit", "unwrap", f"{STACKIT}/decrypt")
def stackit(request, name, version):
    verify_bearer(request)
    key = Key(request, name)
    operation = key.seal if request.step == "wrap" else key.unseal
    return {"data": encode(operation(request.json({"data": binary})["data"], int(version)))}


@route("infisical", "wrap", f"/api/v1/kms/keys/{NAME}/encrypt")
@route("infisical", "unwrap", f"/api/v1/kms/keys/{NAME}/decrypt")
def infisical(request, name):
    verify_bearer(request)
    return transform(request, Key(request, name))


@route("ibm", "wrap", f"/api/v2/keys/{NAME}/actions/wrap")
@route("ibm", "unwrap", f"/api/v2/keys/{NAME}/actions/unwrap")
def ibm(request, name):
    verify_bearer(request)
    require(request.header("Bluemix-Instance") == TENANT, "missing or unknown Bluemix-Instance")
    require(request.header("X-Kms-Key-Ring") in ("", KEY_RING), "no such key ring", 404)
    key = Key(request, name)
    response = transform(request, key, f"application/vnd.ibm.kms.key_action_{request.step}+json")
    # After a rotation, unwrap also returns a ciphertext for the latest version.
    if request.step == "unwrap" and key.latest > 1:
        response["ciphertext"] = encode(key.seal(binary(response["plaintext"])))
    return {**response, "keyVersion": {"id": f"version{key.latest}"}}


@route("kes", "wrap", f"/v1/key/encrypt/{NAME}")
@route("kes", "unwrap", f"/v1/key/decrypt/{NAME}")
def kes(request, name):
    verify_certificate(request)
    return transform(request, Key(request, name))


@route("naver", "wrap", f"/kms/v1/keys/{NAME}/encrypt")
@route("naver", "unwrap", f"/kms/v1/keys/{NAME}/decrypt")
def naver(request, name):
    verify_token(request, request.header("x-ncp-ocapi-token"))
    key = Key(request, name)
    if request.step == "wrap":
        sealed = key.seal(request.json({"plaintext": binary})["plaintext"], key.latest)
        return {"code": "SUCCESS", "data": {"ciphertext": f"ncpkms:v{key.latest}:{encode(sealed)}"}}
    match = re.fullmatch(r"ncpkms:v(\d+):(.+)", request.json({"ciphertext": str})["ciphertext"])
    require(match, "the ciphertext has no KMS prefix")
    return {"code": "SUCCESS", "data": {"plaintext": encode(key.unseal(binary(match[2]), int(match[1])))}}


@route("fortanix", "wrap", f"/crypto/v1/keys/{NAME}/encrypt")
@route("fortanix", "unwrap", f"/crypto/v1/keys/{NAME}/decrypt")
def fortanix(request, name):
    verify_bearer(request)
    key = Key(request, name)
    if request.step == "wrap":
        iv, cipher, tag = key.encrypt(request.json({"alg": "AES", "mode": "GCM", "tag_len": 128, "plain": binary})["plain"])
        return {"kid": name, "cipher": encode(cipher), "iv": encode(iv), "tag": encode(tag)}
    body = request.json({"alg?": "AES", "mode": "GCM", "cipher": binary, "iv": binary, "tag": binary})
    return {"kid": name, "plain": encode(key.decrypt(body["iv"], body["cipher"], body["tag"]))}


@route("nethsm", "wrap", f"/api/v1/keys/{NAME}/encrypt")
@route("nethsm", "unwrap", f"/api/v1/keys/{NAME}/decrypt")
def nethsm(request, name):
    verify_basic(request)
    key = Key(request, name, [account.NETHSM_KEY])
    if request.step == "wrap":
        body = request.json({"mode": "AES_CBC", "message": binary, "iv?": binary})
        require(len(body["message"]) % 16 == 0, "the message is not a multiple of the block size")
        iv = body.get("iv", os.urandom(16))
        return {"encrypted": encode(key.cbc(iv).encryptor().update(body["message"])), "iv": encode(iv)}
    body = request.json({"mode": "AES_CBC", "encrypted": binary, "iv": binary})
    return {"decrypted": encode(key.cbc(body["iv"]).decryptor().update(body["encrypted"]))}


SAKURA = f"/cloud/zone/tk1a/api/cloud/1.1/kms/keys/{NAME}"


@route("sakura", "wrap", f"{SAKURA}/encrypt")
@route("sakura", "unwrap", f"{SAKURA}/decrypt")
def sakura(request, name):
    verify_basic(request)
    key = Key(request, name, [account.SAKURA_KEY])
    if request.step == "wrap":
        return {"Key": {"Cipher": encode(key.seal(request.json({"Key": {"Plain": binary, "Algo?": "aes-256-gcm"}})["Key"]["Plain"]))}}
    return {"Key": {"Plain": encode(key.unseal(request.json({"Key": {"Cipher": binary}})["Key"]["Cipher"]))}}


@route("exoscale", "wrap", f"/v2/kms-key/{NAME}/encrypt")
@route("exoscale", "unwrap", f"/v2/kms-key/{NAME}/decrypt")
def exoscale(request, name):
    verify_exoscale(request)
    key = Key(request, name)
    source, target, operation = ("plaintext", "ciphertext", key.seal) if request.step == "wrap" else ("ciphertext", "plaintext", key.unseal)
    body = request.json({source: binary, "encryption-context?": binary})
    return {target: encode(operation(body[source], aad=body.get("encryption-context", b"")))}


@route("nhn", "wrap", f"/keymanager/v1.0/appkey/{TENANT}/symmetric-keys/{NAME}/encrypt")
@route("nhn", "unwrap", f"/keymanager/v1.0/appkey/{TENANT}/symmetric-keys/{NAME}/decrypt")
def nhn(request, name):
    verify_certificate(request)
    key = Key(request, name)
    header = {"resultCode": 0, "resultMessage": "success", "isSuccessful": True}
    return {"header": header, "body": {**transform(request, key), "keyVersion": key.latest}}
