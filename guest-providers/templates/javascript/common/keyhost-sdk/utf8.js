/**
 * UTF-8 for secrets and stored values. Unlike `TextDecoder`, `decode` never replaces or drops a byte.
 *
 * The detour through base64 uses only the engine's own functions. A loop takes several times as long.
 */

/**
 * @param {string} text
 * @returns {Uint8Array}
 */
export function encode(text) {
  return fromLatin1(unescape(encodeURIComponent(text.toWellFormed())));
}

/**
 * Throws a message if the bytes are not UTF-8.
 * @param {Uint8Array} bytes
 * @returns {string}
 */
export function decode(bytes) {
  const binary = toLatin1(bytes);
  try {
    return decodeURIComponent(escape(binary));
  } catch {
    throw "the text is not valid UTF-8";
  }
}

/** @type {(text: string) => Uint8Array} One byte for each character. */
export function fromLatin1(text) {
  return Uint8Array.fromBase64(btoa(text));
}

/** @type {(bytes: Uint8Array) => string} One character for each byte. */
export function toLatin1(bytes) {
  return atob(new Uint8Array(bytes).toBase64());
}
