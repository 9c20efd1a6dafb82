// Argon2id, then HKDF, written from the WIT alone.

import { randomBytes } from "keyhost:plugin/handles@0.2.0";
import { argon2id, hkdf } from "keyhost:plugin/kdf@0.2.0";

export const configuration = {
  describe: () => ({
    id: "acme",
    version: "1.0.0",
    attributes: [{ name: "passphrase", kind: "passphrase", required: true, default: null, description: "A passphrase." }],
  }),
  check() {},
};

export const keyProvider = {
  provide(attributes, keys, metadata) {
    const text = metadata === null ? randomBytes(32).toHex() : JSON.parse(metadata).salt;
    if (typeof text !== "string" || !/^[0-9a-f]{64}$/.test(text)) {
      throw { tag: "invalid-metadata", val: "invalid salt" };
    }
    const salt = Uint8Array.fromHex(text);
    const info = Uint8Array.from("state", (letter) => letter.charCodeAt(0));
    const root = argon2id(Object.fromEntries(keys).passphrase, salt, 19456, 2, 1, 32);
    return { key: hkdf(root, salt, info, 32, "sha256"), metadata: JSON.stringify({ salt: text }) };
  },
};
