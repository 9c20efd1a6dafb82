"""Writes what the targets begin with, from the test data.

Usage: seeds.py DIRECTORY
"""

import base64
import hashlib
import json
import pathlib
import sys
import tomllib

here = pathlib.Path(__file__).resolve().parent
root = here.parent.parent
vectors = root / "host/cli/tests/data/vectors"


def seed(target, content):
    content = content if isinstance(content, bytes) else content.encode()
    directory = pathlib.Path(sys.argv[1], target)
    directory.mkdir(parents=True, exist_ok=True)
    (directory / hashlib.sha256(content).hexdigest()).write_bytes(content)


def number(data, at):
    """An unsigned LEB128 number, and where it ends."""
    value = shift = 0
    while True:
        byte = data[at]
        value |= (byte & 127) << shift
        at, shift = at + 1, shift + 7
        if byte < 128:
            return value, at


def leb128(value):
    more = value >> 7
    return bytes([value & 127 | 128]) + leb128(more) if more else bytes([value])


def without_code(wasm):
    """A component or module whose functions only trap: all of its structure, in few bytes."""
    is_module = wasm[4:8] == b"\1\0\0\0"
    small, at = wasm[:8], 8
    while at < len(wasm):
        kind = wasm[at]
        length, start = number(wasm, at + 1)
        at = start + length
        content = wasm[start:at]
        if kind == 0 or is_module and kind in (11, 12):
            continue  # names, data and their number
        if is_module and kind == 10:
            count, _ = number(content, 0)
            content = leb128(count) + b"\3\0\0\x0b" * count
        elif not is_module and kind in (1, 4):
            content = without_code(content)
        small += bytes([kind]) + leb128(len(content)) + content
    return small


for vector in json.loads((vectors / "envelopes.json").read_text()):
    config = vector["config"]
    seed("tf_encryption", config)
    is_json = config.lstrip().startswith("{")
    whole = '{"encryption": %s}' if is_json else "encryption {\n%s\n}\n"
    seed("configuration", whole % config)
    if vector["envelope"]:
        seed("envelope", vector["envelope"])
        for text in json.loads(vector["envelope"])["meta"].values():
            seed("metadata", base64.b64decode(text))
            seed("external_request", json.dumps({"external_data": {"key_provider.a.b": text}}))
seed("configuration", 'states {\n  exclude = ["a/**", "[b-c]*"]\n  module "d" { workspaces = ["e"] }\n}\n')
seed("backend", 'terraform {\n  backend "s3" {\n    key = "a${1}"\n    assume_role { b = 2 }\n  }\n}\n\0{a=["b"]}')
seed("backend", '{"terraform": [{"backend": {"http": {"address": "a"}}}, {"cloud": {}}]}\0b')
seed("backend", 'data "terraform_remote_state" "net" {}\n\0child[0].net["a"]')
for line in (root / "host/core/config/tests/expressions/supported.txt").read_text(encoding="utf-8").splitlines()[2:]:
    seed("backend", f'terraform {{\n  backend "local" {{ path = {line} }}\n}}\n')
seed("module_file", 'r "a" b {\n  c = { for k in [1] : k => # }\n "${k /* " */}$${" }\n  d { e = 1 }\n}')
seed("module_file", "locals {\n  a = f(<<-E\n  %{ if b }E\n%{ endif }\n  E\n  )\n}")
seed("envelope", '{"version":4,"outputs":{"a":{"value":1}},"resources":[{"instances":[{"b":[]}]}]}')
seed("envelope", '{"version":4,"serial":7,"lineage":"a","resources":[]}')
seed("sops_file", (root / "host/cli/tests/transcripts/data/sops-rules.yaml").read_bytes())
seed("state_list", f'# list\r\napp {"0a" * 16}\n<<<<<<< HEAD\n"a b" *\n')
seed("team_file", (root / "host/cli/tests/data/compat/team-key-v1/keyhost.team").read_bytes())
seed("team_file", json.dumps({"generation": 1, "generation_id": "00" * 16, "salt": "AAAA", "mac": "AAAA"}))
for component in (root / "host/core/components").glob("*.wasm"):
    seed("component", without_code(component.read_bytes()))
for cases in root.glob("guest-providers/*/*.compliance.toml"):
    seed("cases", cases.read_text())
for cases in root.glob("guest-providers/templates/key-service/**/*.compliance.toml"):
    seed("cases", cases.read_text())


def ssh_strings(*fields):
    return b"".join(len(field).to_bytes(4, "big") + field for field in fields)


ssh_public = ssh_strings(b"ssh-ed25519", bytes(32))
ssh_private = bytes(8) + ssh_public + ssh_strings(bytes(64), b"fuzzy")
ssh_file = b"openssh-key-v1\0" + ssh_strings(b"none", b"none", b"") + b"\0\0\0\1"
ssh_file = base64.b64encode(ssh_file + ssh_strings(ssh_public, ssh_private)).decode()
for label in ("OPENSSH PRIVATE KEY", "PRIVATE KEY"):
    seed("age_keys", f"-----BEGIN {label}-----\n{ssh_file}\n-----END {label}-----\n")
for start, end in [("302e020100", ""), ("3053020101", "a123032100" + "07" * 32)]:
    pkcs8 = base64.b64encode(bytes.fromhex(f"{start}300506032b657004220420{'07' * 32}{end}")).decode()
    seed("age_keys", "-----BEGIN {0}-----\n{1}\n-----END {0}-----\n".format("PRIVATE KEY", pkcs8))
authorized = f'command="a b" ssh-ed25519 {base64.b64encode(ssh_public).decode()} é\n'
seed("age_keys", authorized)
seed("age_keys", authorized.encode("utf-16"))
seed("age_keys", (root / "host/cli/tests/transcripts/data/identity.pub").read_text())
for name in ("post-quantum.pub", "hardware/p256tag.pub", "hardware/mlkem768p256tag.pub"):
    seed("age_keys", (root / "host/cli/tests/transcripts/data" / name).read_text())
seed("age_keys", (root / "host/cli/tests/data/compat/bbbfa45b/plugin-pq/native-identity").read_text())
age_file = f"age-encryption.org/v1\n-> ssh-rsa AAAAAA\n\n-> X25519 A\n\n--- {'A' * 43}\n{'A' * 32}"
seed("age_keys", json.dumps({"encrypted_key": age_file, "recipients": [{"key": "a", "comment": "\n"}]}))
seed("description", "pbkdf2\n0.1.0\niterations\n600000\nHow often the hash function runs.")
seed("credentials_object", '{"token":"0123"}')
seed("external_answer", '{"magic":"OpenTofu-External-Encryption-Method","version":1}\n{"payload":"AAAA"}')
seed(
    "external_answer",
    '{"magic":"OpenTofu-External-Key-Provider","version":1}\n'
    '{"keys":{"encryption_key":"AAAA","decryption_key":[0,0,0]},"meta":{"external_data":{"n":1}}}',
)
seed("command_line", "-var 'a=b c' -state=\"in\"\0-chdir=app\0env\0new\0--\0prod")
seed("command_line", "-no-color\0apply\0-var-file\0prod.tfvars\0tfplan")
seed("process_arguments", "\4\0\0\0/opt/bin/tofu\0\0\0tofu\0apply\0-var=a=b c\0\0HOME=/\0")
seed("external_request", "null")
release = tomllib.loads((root / "Cargo.toml").read_text())["workspace"]["package"]["version"]
seed("agent_message", f"keyhost {release}\n" + '{"config":"/a","operation":{"StoredKey":["a",{"b":"{}"}]}}\ndata')
seed("agent_message", '{"payload":"AAAA"}')
blob = {"mediaType": "application/wasm", "digest": "sha256:" + "0" * 64, "size": 1}
statement = {
    "_type": "https://in-toto.io/Statement/v1",
    "subject": [{"digest": {"sha256": hashlib.sha256().hexdigest()}}],
    "predicateType": "https://sigstore.dev/cosign/sign/v1",
}
bundle = {
    "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
    "verificationMaterial": {"certificate": {"rawBytes": "MAA="}},
    "dsseEnvelope": {
        "payload": base64.b64encode(json.dumps(statement).encode()).decode(),
        "payloadType": "application/vnd.in-toto+json",
        "signatures": [{"sig": "MAA="}],
    },
}
seed("oci", json.dumps(bundle))
seed("oci", json.dumps({"schemaVersion": 2, "config": blob, "layers": [blob]}))
seed("oci", '{"auths":{"registry.example/a":{"auth":"YTpi"}},"credHelpers":{"https://registry.example":"a"}}')
seed("oci", f"oci://registry.example:5000/a/b:1@{blob['digest']}")
for media_type, body in [
    ("application/json", '{"key":"state","data":{"bytes":[1,2],"list":["a",null,true,1.5]},"url":"https://a.test/v1"}'),
    ("application/x-www-form-urlencoded", "key=state&data=a%20b&data=1"),
]:
    plain = '{"key":"state","address":"https://a.test/v1","bits":1,"list":["a b"]}'
    seed("service_entry", "\n".join(["v1/state?key=1", media_type, body, body, plain, f"v1 {body}"]))
seed("authorization", "Bearer 0123456789abcdef")
seed("authorization", 'Token nonce="a", token="0123456789abcdef"')
seed("http", "socks5://a:b@proxy:1\n*.a.example:443, 192.0.2.0/24,[::2]:1")
service = {"wrap_url": "https://a.test/encrypt?v=1", "unwrap_url": "https://a.test/decrypt?v=1", "authentication": "body-token"}
for options in [
    {"wrap_fields": {"kid": "k", "n": 1}, "fixed_unwrap_fields": {"kid": "k"}, "key_id_field": "kid", "key_id": "k"},
    {"wrap_object": "Key", "unwrap_object": "Key", "key_field": "Plain", "headers": {"Bluemix-Instance": "a"}},
]:
    seed("kms_description", json.dumps(service | options) + '\n{"fields":{"ciphertext":"a"},"version":null}')
free = {"key_field": "msg", "response_key_field": "clear", "response_object": "result", "unwrap_fields": ["msg", "n"]}
seed("kms_description", json.dumps(service | free) + '\n{"fields":{"msg":"a","n":1}}')
login = {"url": "https://a.test/login", "token_field": "auth.token", "expires_in_field": "ttl"}
for options in [
    {"json": {"secret_id": ""}, "headers": {"a": "b"}},
    {"form": {"apikey": ""}, "username": "a", "password": ""},
    {"json": {}, "jwt": {"field": "jwt", "algorithm": "PS256", "private_key": "", "claims": {"iss": "a"}}},
]:
    seed("kms_login", json.dumps(login | options) + '\n{"auth":{"token":"$SECRET"},"ttl":60,"errors":["bad $SECRET"]}')
seed("kms_response", '{"data":{"ciphertext":"vault:v1:abc","plaintext":"$KEY"}}')
seed("kms_response", '{"message":"cannot process $KEY","errors":["bad $TOKEN"]}')
seed("kms_response", '{"result":{"kid":"k","clear":"$KEY"}}')
seed("kms_response", "cannot process $KEY with $TOKEN")
seed("kms_urls", "https://a.test/k/encrypt https://a.test/k/{version}/decrypt 01ab")
seed("duration", "1h30m0.5s")
seed("duration", "18446744073709551615ms")
seed("git_remote", "https://job:a%2Fb@git.example:8443/team/a@b.git")
seed("git_remote", "ssh://git@[::1]:22/team.git")
seed("git_remote", "remote.origin.url\na\0remote.origin.proxy\n\0http.sslverify\0url.a.insteadof\nb\nc\0")
seed("passphrase_check", '{"version":1,"provider":"a","metadata":{"a":{"iterations":1}},"hash":"0a1b"}')
seed("storage_entry", "value")
# Message 1 of protocol 6's DynamicValue: MessagePack.
seed("terraform_message", b"\x0a\x13\x85\xa1a\xa1x\xa1b\x01\xa1c\xc3\xa1d\x91\xa1y\xa1e\x80")
