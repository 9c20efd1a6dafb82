/** A blocking HTTP client. To use it, import wasi:http in wit/project.wit. */

// These have no version, because build.js changes it.
import { handle } from "wasi:http/outgoing-handler";
import { Fields, OutgoingBody, OutgoingRequest } from "wasi:http/types";

import { toU64 } from "../build/options.js";
import { decode, encode } from "./utf8.js";

// The most that WASI accepts in one blocking write.
const WRITE_SIZE = 4096;
const READ_SIZE = toU64(64 << 10);

const URL = /^(https?):\/\/([^/?#@]+)([/?][^#]*)?$/;

// The host logs the details for the operator.
const CAUSES = {
  "HTTP-request-denied": "the `network` grant does not allow it",
  "connection-limit-reached": "too many requests in one call",
  "connection-timeout": "timed out",
  "TLS-certificate-error": "TLS error",
};

/**
 * A complete response. The names of its headers are in lower case.
 * @typedef {{status: number, headers: [string, Uint8Array][], body: Uint8Array, text: () => string}} Response
 */

/**
 * Sends a request, and returns the response whatever its status. Unlike the web's `fetch`, it
 * returns no promise. It throws a message, which never quotes a path, a header or a body.
 * @param {string} url
 * @param {{method?: string, headers?: Record<string, string>, body?: string | Uint8Array}} [options]
 * @returns {Response}
 */
export function fetch(url, { method = "GET", headers = {}, body = "" } = {}) {
  const [, scheme, authority, path = ""] = URL.exec(url) ?? [];
  if (!authority) throw "invalid URL: expected https://HOST[:PORT][/PATH]";
  let request;
  try {
    const entries = Object.entries(headers).map(([name, value]) => [name, encode(value)]);
    request = new OutgoingRequest(Fields.fromList(entries));
    request.setMethod({ tag: "other", val: method });
    request.setScheme({ tag: scheme.toUpperCase() });
    request.setAuthority(authority);
    request.setPathWithQuery(path.startsWith("/") ? path : `/${path}`);
    if (body.length > 0) write(request, typeof body === "string" ? encode(body) : body);
  } catch {
    throw `the request to ${authority} failed: invalid method, URL, header or body`;
  }
  try {
    return send(request);
  } catch (error) {
    const cause = CAUSES[(error.payload ?? error).tag] ?? "no valid response";
    throw `the request to ${authority} failed: ${cause}`;
  }
}

/**
 * Uses a resource and drops it. WASI traps if a resource is dropped before one that came from it.
 * @template R, T
 * @param {R} resource
 * @param {(resource: R) => T} action
 * @returns {T}
 */
function use(resource, action) {
  try {
    return action(resource);
  } finally {
    resource[Symbol.dispose]();
  }
}

/**
 * keyhost buffers the body, so it can be written before the request starts.
 * @param {OutgoingRequest} request
 * @param {Uint8Array} bytes
 */
function write(request, bytes) {
  const body = request.body();
  use(body.write(), (stream) => {
    for (let start = 0; start < bytes.length; start += WRITE_SIZE) {
      stream.blockingWriteAndFlush(bytes.slice(start, start + WRITE_SIZE));
    }
  });
  OutgoingBody.finish(body, null);
}

/**
 * @param {OutgoingRequest} request
 * @returns {Response}
 */
function send(request) {
  const result = use(handle(request, null), (pending) => {
    use(pending.subscribe(), (ready) => ready.block());
    return pending.get().val;
  });
  if (result.tag === "err") throw result.val;
  return use(result.val, (response) => {
    const headers = use(response.headers(), (fields) => fields.entries());
    const body = use(response.consume(), (incoming) => use(incoming.stream(), read));
    return { status: response.status(), headers, body, text: () => decode(body) };
  });
}

/**
 * @param {{blockingRead: (length: number | bigint) => Uint8Array}} stream
 * @returns {Uint8Array}
 */
function read(stream) {
  const chunks = [];
  try {
    for (;;) chunks.push(stream.blockingRead(READ_SIZE));
  } catch (error) {
    if (error.payload?.tag !== "closed") throw error;
  }
  const bytes = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}
