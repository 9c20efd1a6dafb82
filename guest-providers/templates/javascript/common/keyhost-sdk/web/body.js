/**
 * The body of a `Request` or `Response`: https://fetch.spec.whatwg.org/#body-mixin
 *
 * The maintained implementations of these classes need Node.js or `XMLHttpRequest`. A body stays an
 * array of bytes until something asks for its stream, since streams are slow in an interpreter.
 */

import "./encoding.js";
import "./streams.js";
import "./url.js";

import { RequestError, SdkError } from "../errors.js";
import { encode } from "../utf8.js";

/** @typedef {Uint8Array | ReadableStream | null} Content */

/**
 * Converts a body as the standard does, and adds its media type to headers that have none.
 * @type {(body: any, headers: Headers) => Content}
 */
export function extract(body, headers) {
  if (body === undefined || body === null) return null;
  if (body instanceof ReadableStream) return body;
  if (body instanceof ArrayBuffer) return new Uint8Array(body).slice();
  if (ArrayBuffer.isView(body)) return new Uint8Array(body.buffer, body.byteOffset, body.byteLength).slice();

  // A package may bring its own class, which would otherwise be sent as "[object Blob]".
  const kind = body[Symbol.toStringTag];
  if (["Blob", "File", "FormData"].includes(kind)) throw unavailable(kind);

  if (!headers.has("content-type")) {
    const type = body instanceof URLSearchParams ? "application/x-www-form-urlencoded" : "text/plain";
    headers.set("content-type", `${type};charset=UTF-8`);
  }
  return encode(String(body));
}

/** @type {(api: string) => SdkError} */
function unavailable(api) {
  return new SdkError(`${api} is not available in a component`);
}

/** @type {(stream: ReadableStream) => Promise<Uint8Array>} */
async function collect(stream) {
  const chunks = await Array.fromAsync(stream);
  if (!chunks.every((chunk) => chunk instanceof Uint8Array)) throw new SdkError("a body's stream must yield bytes");

  const bytes = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}

/** @type {(bytes: Uint8Array) => unknown} */
function parseJson(bytes) {
  try {
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    // The engine's message quotes the text.
    const message = "the body is not valid JSON";
    throw new SyntaxError(message, { cause: new RequestError(message) });
  }
}

export class Body {
  /** @type {Content} */
  #content;
  #isUsed = false;

  /** @param {Content} content */
  constructor(content) {
    this.#content = content;
  }

  /**
   * Returns a body's content, after which it cannot be read again.
   * @type {(body: Body) => Content}
   */
  static take(body) {
    const content = Body.copy(body);
    body.#isUsed = content !== null;
    return content;
  }

  /**
   * Returns a body's content, and leaves it readable.
   * @type {(body: Body) => Content}
   */
  static copy(body) {
    if (body.bodyUsed) throw new SdkError("the body has already been read");
    if (!(body.#content instanceof ReadableStream)) return body.#content?.slice() ?? null;

    const [kept, copy] = body.#content.tee();
    body.#content = kept;
    return copy;
  }

  /** @returns {ReadableStream | null} */
  get body() {
    if (this.#content instanceof Uint8Array) {
      this.#content = ReadableStream.from(this.#content.length > 0 ? [this.#content] : []);
    }
    return this.#content;
  }

  /** @returns {boolean} */
  get bodyUsed() {
    // A stream that was read and then released is unlocked, and only the polyfill's own field tells.
    return this.#isUsed || this.#content?.locked === true || this.#content?._disturbed === true;
  }

  /**
   * Each method goes through one promise only, because promises are slow too.
   * @template T
   * @param {(bytes: Uint8Array) => T} convert
   * @returns {Promise<T>}
   */
  async #read(convert) {
    const content = Body.take(this);
    return convert(content instanceof ReadableStream ? await collect(content) : (content ?? new Uint8Array()));
  }

  /** @returns {Promise<Uint8Array>} */
  bytes() {
    return this.#read((bytes) => bytes);
  }

  /** @returns {Promise<ArrayBuffer>} */
  arrayBuffer() {
    return this.#read((bytes) => bytes.buffer);
  }

  /** @returns {Promise<string>} */
  text() {
    return this.#read((bytes) => new TextDecoder().decode(bytes));
  }

  /** @returns {Promise<unknown>} */
  json() {
    return this.#read(parseJson);
  }

  async blob() {
    throw unavailable("Blob");
  }

  async formData() {
    throw unavailable("FormData");
  }
}
