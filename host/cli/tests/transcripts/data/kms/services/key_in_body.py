"""The wrap and unwrap operations of services that name the key in the body, or nowhere."""

import json
import zlib

from account import AKEYLESS_KEY, KEY, ORACLE_KEY, ORACLE_RSA_KEY, SECRET, TENANT
from credentials import (
    authenticate,
    bearer,
    verify_basic,
    verify_bearer,
    verify_oracle,
    verify_token,
)
from keys import Key, rsa_oaep
from protocol import binary, binary_url, check, encode, encode_url, require, route


@route("ciphertrust", "wrap", "/api/v1/crypto/encrypt")
@route("ciphertrust", "unwrap", "/api/v1/crypto/decrypt")
def ciphertrust(request):
    verify_bearer(request)
    fields = {"plaintext": binary} if request.step == "wrap" else {"ciphertext": binary, "iv": binary, "tag": binary}
    body = request.json({"id": str, "mode": "gcm", "version?": int, **fields})
    key = Key(request, body["id"])
    # Versions count from 0, and the ciphertext does not record one.
    version = body.get("version", key.latest - 1)
    if request.step == "unwrap":
        return {"plaintext": encode(key.decrypt(body["iv"], body["ciphertext"], body["tag"], version + 1))}
    iv, ciphertext, tag = map(encode, key.encrypt(body["plaintext"], version + 1))
    return {"ciphertext": ciphertext, "tag": tag, "iv": iv, "id": body["id"], "version": version, "mode": "gcm"}


@route("cosmian", "wrap", "/v1/crypto/encrypt")
@route("cosmian", "unwrap", "/v1/crypto/decrypt")
def cosmian(request):
    authenticate(bearer(request) == SECRET)
    header = {"alg": "dir", "enc": "A256GCM", "kid": str}
    if request.step == "wrap":
        body = request.json({**header, "data": binary_url})
        protected = encode_url(json.dumps({name: body[name] for name in header}, separators=(",", ":")).encode())
        iv, ciphertext, tag = map(encode_url, Key(request, body["kid"]).encrypt(body["data"], aad=protected.encode()))
        return {"protected": protected, "encrypted_key": "", "iv": iv, "ciphertext": ciphertext, "tag": tag}
    body = request.json({"protected": str, "encrypted_key?": "", "iv": binary_url, "ciphertext": binary_url, "tag": binary_url})
    name = check(json.loads(binary_url(body["protected"])), header)["kid"]
    data = Key(request, name).decrypt(body["iv"], body["ciphertext"], body["tag"], aad=body["protected"].encode())
    return {"kid": name, "data": encode_url(data)}


@route("huawei", "wrap", f"/v1.0/{TENANT}/kms/encrypt-data")
@route("huawei", "unwrap", f"/v1.0/{TENANT}/kms/decrypt-data")
def huawei(request):
    verify_token(request, request.header("X-Auth-Token"))
    algorithm = {"encryption_algorithm?": "SYMMETRIC_DEFAULT"}
    # The plaintext is a string, which the service does not decode.
    if request.step == "wrap":
        body = request.json({"key_id": str, "plain_text": str, **algorithm})
        sealed = Key(request, body["key_id"]).seal(body["plain_text"].encode())
        return {"key_id": body["key_id"], "cipher_text": encode(body["key_id"].encode() + sealed)}
    # The ciphertext selects the key. The API reference uses `key_id` only for asymmetric keys.
    data = request.json({"cipher_text": binary, "key_id?": str, **algorithm})["cipher_text"]
    name = data[:36].decode()
    plaintext = Key(request, name).unseal(data[36:])
    return {"key_id": name, "plain_text": plaintext.decode(), "plain_text_base64": encode(plaintext)}


@route("securosys", "wrap", "/v1/encrypt")
@route("securosys", "unwrap", "/v1/synchronousDecrypt")
def securosys(request):
    authenticate(request.header("X-API-KEY") == SECRET)
    algorithm = {"cipherAlgorithm": "AES_GCM", "tagLength": 128}
    if request.step == "wrap":
        body = request.json({"encryptRequest": {"encryptKeyName": str, "payload": binary, **algorithm}})["encryptRequest"]
        iv, ciphertext, tag = Key(request, body["encryptKeyName"]).encrypt(body["payload"])
        return {
            "encryptedPayload": encode(ciphertext + tag),
            "encryptedPayloadWithoutMessageAuthenticationCode": encode(ciphertext),
            "initializationVector": encode(iv),
            "messageAuthenticationCode": encode(tag),
        }
    schema = {"decryptKeyName": str, "encryptedPayload": binary, "initializationVector": binary, **algorithm}
    body = request.json({"decryptRequest": schema})["decryptRequest"]
    return {"payload": encode(Key(request, body["decryptKeyName"]).decrypt(body["initializationVector"], body["encryptedPayload"], b""))}


@route("akeyless", "wrap", "/encrypt")
@route("akeyless", "unwrap", "/decrypt")
def akeyless(request):
    wrap = {"plaintext": str, "input-format?": "base64"}
    unwrap = {"ciphertext": binary, "output-format?": "base64"}
    body = request.json({"key-name": str, "token?": str, "json?": bool, **(wrap if request.step == "wrap" else unwrap)})
    verify_token(request, body.get("token"))
    key = Key(request, body["key-name"], [AKEYLESS_KEY])
    # Without a format, the plaintext is a string.
    if request.step == "wrap":
        return {"result": encode(key.seal(binary(body["plaintext"]) if "input-format" in body else body["plaintext"].encode()))}
    plaintext = key.unseal(body["ciphertext"])
    return {"result": encode(plaintext) if "output-format" in body else plaintext.decode(errors="replace")}


@route("oracle", "wrap", "/20180608/encrypt")
@route("oracle", "unwrap", "/20180608/decrypt")
def oracle(request):
    verify_oracle(request)
    source, target = ("plaintext", "ciphertext") if request.step == "wrap" else ("ciphertext", "plaintext")
    body = request.json({"keyId": str, source: binary, "keyVersionId?": str, "encryptionAlgorithm?": str})
    key = Key(request, body["keyId"], [ORACLE_KEY, ORACLE_RSA_KEY])
    algorithm = "AES_256_GCM" if body["keyId"] == ORACLE_KEY else "RSA_OAEP_SHA_256"
    require(body.get("encryptionAlgorithm", "AES_256_GCM") == algorithm, "the algorithm does not match the key")
    if algorithm == "RSA_OAEP_SHA_256":
        require(request.step == "wrap" or "keyVersionId" in body, "an RSA ciphertext does not record its key version")
        result, version = rsa_oaep(request.step, body[source]), 1
    elif request.step == "wrap":
        result, version = key.seal(body[source]), key.latest
    else:
        result, version = key.unseal(body[source]), body[source][0]
    version_id = body["keyId"].replace(".key.", ".keyversion.") + str(version)
    require(body.get("keyVersionId", version_id) == version_id, "no such key version", 404)
    checksum = {"plaintextChecksum": str(zlib.crc32(result))} if request.step == "unwrap" else {}
    return {target: encode(result), **checksum, "keyId": body["keyId"], "keyVersionId": version_id, "encryptionAlgorithm": algorithm}


# Akeyless has the same paths, so Evervault's address has a prefix.
@route("evervault", "wrap", "/evervault/encrypt")
@route("evervault", "unwrap", "/evervault/decrypt")
def evervault(request):
    """Each string in the body is transformed with the app's only key."""
    verify_basic(request)
    data, key = request.json({"data": str})["data"], Key(request, KEY)
    if request.step == "wrap":
        return {"data": "ev:" + encode(key.seal(data.encode()))}
    return {"data": key.unseal(binary(data.removeprefix("ev:"))).decode()}


# Cosmian has the same paths, so Delinea's address has a prefix.
@route("delinea", "wrap", "/delinea/v1/crypto/encrypt")
@route("delinea", "unwrap", "/delinea/v1/crypto/decrypt")
def delinea(request):
    authenticate(bearer(request) == SECRET)
    body = request.json({"path": str, **({"plaintext": str} if request.step == "wrap" else {"ciphertext": binary, "version": str})})
    key = Key(request, body["path"])
    version = int(body.get("version", key.latest))
    if request.step == "wrap":
        result = {"ciphertext": encode(key.seal(body["plaintext"].encode(), version))}
    else:
        result = {"data": key.unseal(body["ciphertext"], version).decode()}
    return {"path": body["path"], "version": str(version), **result}


@route("pangea", "wrap", "/v2/encrypt")
@route("pangea", "unwrap", "/v2/decrypt")
def pangea(request):
    authenticate(bearer(request) == SECRET)
    source, target = ("plain_text", "cipher_text") if request.step == "wrap" else ("cipher_text", "plain_text")
    body = request.json({"id": str, source: binary, "version?": int})
    key = Key(request, body["id"])
    version = body.get("version", key.latest)
    data = (key.seal if request.step == "wrap" else key.unseal)(body[source], version)
    return {"status": "Success", "result": {"id": body["id"], "version": version, "algorithm": "AES-GCM-256", target: encode(data)}}


@route("encedo", "wrap", "/api/crypto/cipher/encrypt")
@route("encedo", "unwrap", "/api/crypto/cipher/decrypt")
def encedo(request):
    authenticate(bearer(request) == SECRET)
    stored = {"iv": binary, "tag": binary} if request.step == "unwrap" else {}
    body = request.json({"kid": str, "alg": "AES256-GCM", "msg": binary, **stored})
    key = Key(request, body["kid"])
    if request.step == "unwrap":
        return {"plaintext": encode(key.decrypt(body["iv"], body["msg"], body["tag"]))}
    iv, ciphertext, tag = map(encode, key.encrypt(body["msg"]))
    return {"ciphertext": ciphertext, "iv": iv, "tag": tag}


@route("entrust", "wrap", "/token/1.0/encrypt/")
@route("entrust", "unwrap", "/token/1.0/decrypt/")
def entrust(request):
    verify_token(request, request.header("X-TOKEN-AUTH"))
    body = request.json({"keyGuid": str, "mode": "AES_GCM", "data": binary, **({"iv": binary} if request.step == "unwrap" else {})})
    key = Key(request, body["keyGuid"])
    if request.step == "unwrap":
        return {"data": encode(key.decrypt(body["iv"], body["data"], b""))}
    iv, ciphertext, tag = key.encrypt(body["data"])
    return {"data": encode(ciphertext + tag), "iv": encode(iv)}
