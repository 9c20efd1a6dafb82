/**
 * The web's `fetch`: https://fetch.spec.whatwg.org/#fetch-method
 *
 * Its redirects are stricter than the standard's, which removes only `Authorization`. Any header or
 * body may hold a credential, so neither is ever sent to another origin than the request's own.
 */

import { inflate } from "pako";

import { RequestError } from "../errors.js";
import { send } from "../http.js";
import { fromLatin1, toLatin1 } from "../utf8.js";
import { Headers } from "./headers.js";
import { Request, parseUrl } from "./request.js";
import { Response } from "./response.js";

const MAXIMUM_REDIRECTS = 20;
const REDIRECT_STATUSES = [301, 302, 303, 307, 308];
const STATUSES_WITHOUT_BODY = [204, 205, 304];

/** keyhost manages the connection, and would refuse these. The standard ignores them. */
const CONNECTION_HEADER = /^(connection|content-length|host|keep-alive|transfer-encoding|upgrade)$/;
const BODY_HEADER = /^content-(encoding|language|location|type)$/;

/** The content codings that `fetch` undoes (RFC 9110, section 8.4.1). */
const INFLATED_CODING = /^(deflate|(x-)?gzip)$/;

/** The other registered ones. As in the standard, a name that is no coding leaves the body as it is. */
const OTHER_CODING = /^(br|(x-)?compress|dcb|dcz|zstd)$/;

/** @typedef {{url: import("./request.js").Address, method: string, headers: [string, string][], body: Uint8Array}} Hop */

/** @type {(input: Request | URL | string, init?: RequestInit) => Promise<Response>} */
async function fetch(input, init) {
  const request = new Request(input, init);
  let hop = {
    url: parseUrl(request.url),
    method: request.method,
    headers: [...request.headers].filter(isSent),
    body: await request.bytes(),
  };

  for (let redirects = 0; redirects <= MAXIMUM_REDIRECTS; redirects++) {
    if (request.signal.aborted) throw request.signal.reason;
    const response = exchange(hop);
    response.redirected = redirects > 0;

    if (request.redirect === "manual" || !REDIRECT_STATUSES.includes(response.status)) return response;
    if (request.redirect === "error") throw refusal(hop, "it was redirected");
    if (!response.headers.has("location")) return response;
    hop = redirect(hop, response);
  }
  throw refusal(hop, "too many redirects");
}

/** @type {(header: [string, string]) => boolean} */
function isSent([name, value]) {
  // Decompressing costs more in an interpreter than it saves.
  if (name === "accept-encoding") return value === "identity";
  return !CONNECTION_HEADER.test(name);
}

/** @type {(hop: Hop) => Response} */
function exchange(hop) {
  const { url, method, headers, body } = hop;
  // On the web, each character of a header is one byte.
  const fields = headers.map(([name, value]) => [name, fromLatin1(value)]);
  const address = `${url.protocol}//${url.host}${url.pathname}${url.search}`;
  let reply;
  try {
    reply = send(address, method, fields, body);
  } catch (message) {
    throw networkError(message);
  }

  const hasBody = method !== "HEAD" && !STATUSES_WITHOUT_BODY.includes(reply.status);
  const received = new Headers(reply.headers.map(([name, value]) => [name, toLatin1(value)]));
  const content = hasBody ? decode(hop, reply.body, received) : null;
  const response = new Response(content, { status: reply.status, headers: received });
  return Object.assign(response, { type: "basic", url: address });
}

/**
 * A server may compress a response although the request did not ask for that.
 * @type {(hop: Hop, body: Uint8Array, headers: Headers) => Uint8Array}
 */
function decode(hop, body, headers) {
  if (body.length === 0) return body;

  const codings = headers.get("content-encoding")?.toLowerCase().split(/\s*,\s*/) ?? [];
  for (const coding of codings.toReversed()) {
    if (OTHER_CODING.test(coding)) throw refusal(hop, `the response is compressed with ${coding}`);
    try {
      if (INFLATED_CODING.test(coding)) body = inflate(body);
    } catch {
      throw refusal(hop, `the response is not valid ${coding}`);
    }
  }
  return body;
}

/** @type {(hop: Hop, response: Response) => Hop} */
function redirect(hop, { status, headers }) {
  const url = URL.parse(headers.get("location"), hop.url.href);
  if (!url || url.username || url.password) throw refusal(hop, "it was redirected to an invalid URL");

  const next = { ...hop, url };
  const becomesGet = status === 303 ? hop.method !== "HEAD" : status < 303 && hop.method === "POST";
  if (becomesGet) {
    next.method = "GET";
    next.headers = hop.headers.filter(([name]) => !BODY_HEADER.test(name));
    next.body = new Uint8Array();
  }

  if (url.origin === hop.url.origin) return next;
  if (next.body.length > 0) throw refusal(hop, "a redirect would send its body to another host");
  return { ...next, headers: [] };
}

/** @type {(hop: Hop, cause: string) => TypeError} */
function refusal({ url }, cause) {
  return networkError(`the request to ${url.host} failed: ${cause}`);
}

/**
 * Libraries recognize a network error by its message, which is that of Node.js.
 * @type {(message: string) => TypeError}
 */
function networkError(message) {
  return new TypeError("fetch failed", { cause: new RequestError(message) });
}

globalThis.fetch = fetch;
