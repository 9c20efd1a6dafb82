"""Stands in for a private Sigstore instance: a certificate authority, a CT log and Rekor.

Usage: keyless.py MANIFEST_DIGEST IDENTITY ISSUER

Writes a new trusted_root.json, a keyless signature bundle.json whose certificate has since
expired, and a defective copy of the bundle for each fault in `main`.
"""

import base64
import copy
import hashlib
import json
import struct
import sys
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

SIGNED_AT = 1_750_000_000
VALID = {"start": "2025-01-01T00:00:00Z"}
CA_NAME = x509.Name.from_rfc4514_string("CN=test authority")
CA, CT_LOG, REKOR, SIGNER = (ec.generate_private_key(ec.SECP256R1()) for _ in range(4))


def b64(data):
    return base64.b64encode(data).decode()


def sha256(data):
    return hashlib.sha256(data).digest()


def canonical(value):
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def spki(key):
    return key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)


def sign(key, data):
    return key.sign(data, ec.ECDSA(hashes.SHA256()))


def prefixed(data, width=2):
    return len(data).to_bytes(width, "big") + data


def extension(oid, tag, content):
    assert len(content) < 128, "only short DER lengths are encoded"
    return x509.UnrecognizedExtension(x509.ObjectIdentifier(oid), tag + prefixed(content, 1))


def issue(key, critical, other=()):
    is_ca = key is CA
    usage = x509.KeyUsage(not is_ca, False, False, False, False, is_ca, False, False, False)
    builder = x509.CertificateBuilder(
        issuer_name=CA_NAME,
        subject_name=CA_NAME if is_ca else x509.Name([]),
        public_key=key.public_key(),
        serial_number=1 if is_ca else 2,
    )
    builder = builder.not_valid_before(datetime.fromtimestamp(SIGNED_AT - 60, UTC))
    builder = builder.not_valid_after(datetime.fromtimestamp(SIGNED_AT + 540, UTC))
    builder = builder.add_extension(usage, True).add_extension(critical, True)
    for item in other:
        builder = builder.add_extension(item, False)
    return builder.sign(CA, hashes.SHA256())


def signing_certificate(identity, issuer):
    """A Fulcio-style certificate with an embedded SCT (RFC 6962, sections 3.2 and 3.3)."""
    name = x509.SubjectAlternativeName([x509.UniformResourceIdentifier(identity)])
    other = [
        x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.CODE_SIGNING]),
        extension("1.3.6.1.4.1.57264.1.8", b"\x0c", issuer.encode()),
    ]
    tbs = issue(SIGNER, name, other).tbs_certificate_bytes
    time = struct.pack(">Q", SIGNED_AT * 1000)
    logged = b"\0\0" + time + b"\0\1" + sha256(spki(CA)) + prefixed(tbs, 3) + b"\0\0"
    sct = b"\0" + sha256(spki(CT_LOG)) + time + b"\0\0\4\3" + prefixed(sign(CT_LOG, logged))
    other.append(extension("1.3.6.1.4.1.11129.2.4.2", b"\4", prefixed(prefixed(sct))))
    return issue(SIGNER, name, other)


def envelope(digest):
    statement = {
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"digest": {"sha256": digest}}],
        "predicateType": "https://sigstore.dev/cosign/sign/v1",
        "predicate": {},
    }
    payload, kind = canonical(statement), b"application/vnd.in-toto+json"
    signature = sign(SIGNER, b"DSSEv1 %d %b %d %b" % (len(kind), kind, len(payload), payload))
    return {"payload": b64(payload), "payloadType": kind.decode(), "signatures": [{"sig": b64(signature)}]}


def log_entry(signed, certificate, time=SIGNED_AT):
    """The second entry of a Rekor log with two entries."""
    verifier = b64(certificate.public_bytes(Encoding.PEM))
    spec = {
        "envelopeHash": {"algorithm": "sha256", "value": sha256(canonical(signed)).hex()},
        "payloadHash": {"algorithm": "sha256", "value": sha256(base64.b64decode(signed["payload"])).hex()},
        "signatures": [{"signature": signed["signatures"][0]["sig"], "verifier": verifier}],
    }
    body = canonical({"apiVersion": "0.0.1", "kind": "dsse", "spec": spec})
    log_id, sibling = sha256(spki(REKOR)), sha256(b"\0first")
    root = b64(sha256(b"\1" + sibling + sha256(b"\0" + body)))
    note = f"log.invalid - 1\n2\n{root}\n"
    note += f"\n\u2014 log.invalid {b64(log_id[:4] + sign(REKOR, note.encode()))}\n"
    promise = {"body": b64(body), "integratedTime": time, "logID": log_id.hex(), "logIndex": 1}
    return {
        "logIndex": "1",
        "logId": {"keyId": b64(log_id)},
        "kindVersion": {"kind": "dsse", "version": "0.0.1"},
        "integratedTime": str(time),
        "inclusionPromise": {"signedEntryTimestamp": b64(sign(REKOR, canonical(promise)))},
        "inclusionProof": {
            "logIndex": "1",
            "rootHash": root,
            "treeSize": "2",
            "hashes": [b64(sibling)],
            "checkpoint": {"envelope": note},
        },
        "canonicalizedBody": b64(body),
    }


def trusted_root():
    def log(key):
        details = "PKIX_ECDSA_P256_SHA_256"
        return {
            "baseUrl": "https://log.invalid",
            "hashAlgorithm": "SHA2_256",
            "publicKey": {"rawBytes": b64(spki(key)), "keyDetails": details, "validFor": VALID},
            "logId": {"keyId": b64(sha256(spki(key)))},
        }

    certificate = issue(CA, x509.BasicConstraints(True, None)).public_bytes(Encoding.DER)
    authority = {
        "subject": {"organization": "test", "commonName": "test authority"},
        "uri": "https://authority.invalid",
        "certChain": {"certificates": [{"rawBytes": b64(certificate)}]},
        "validFor": VALID,
    }
    return {
        "mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
        "certificateAuthorities": [authority],
        "ctlogs": [log(CT_LOG)],
        "tlogs": [log(REKOR)],
    }


def main(digest, identity, issuer):
    Path("trusted_root.json").write_bytes(canonical(trusted_root()))
    certificate, signed = signing_certificate(identity, issuer), envelope(digest)
    entry = log_entry(signed, certificate)
    wrong_proof = copy.deepcopy(entry)
    wrong_proof["inclusionProof"]["hashes"] = [b64(bytes(32))]
    for name, entries in {
        "bundle": [entry],
        "not-logged": [],
        "unsigned-time": [{key: entry[key] for key in entry.keys() - {"inclusionPromise"}}],
        "after-expiry": [log_entry(signed, certificate, SIGNED_AT + 3600)],
        "other-entry": [log_entry(envelope("0" * 64), certificate)],
        "wrong-proof": [wrong_proof],
    }.items():
        raw = b64(certificate.public_bytes(Encoding.DER))
        bundle = {
            "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
            "verificationMaterial": {"certificate": {"rawBytes": raw}, "tlogEntries": entries},
            "dsseEnvelope": signed,
        }
        Path(f"{name}.json").write_bytes(canonical(bundle))


main(*sys.argv[1:])
