/** Uses of the web's APIs. Each yields its results, and also runs in Node.js. */

import { SignJWT, jwtVerify } from "jose";
import ky from "ky";

import { withAws4fetch, withSdk } from "./aws.js";

interface Servers {
  address: string;
  other: string;
  token: string;
}

const json = async (response: Promise<Response>) => (await response).json();

/** The name of the error with which an action fails. */
const failure = (action: () => unknown) => Promise.try(action).then(() => "no error", (error) => error.name);

const sleep = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));

const bytes = (text: string) => new TextEncoder().encode(text);

const hex = async (buffer: Promise<ArrayBuffer>) => new Uint8Array(await buffer).toHex();

const redirect = (address: string, status: number, to: string) =>
  `${address}/redirect?${new URLSearchParams({ status: String(status), to })}`;

const session = (address: string) => ky(`${address}/session`).text();

export const probes: Record<string, (servers: Servers) => AsyncGenerator<unknown>> = {
  async *text() {
    yield [...new TextEncoder().encode("é€😀\ud800")];
    yield new TextDecoder().decode(Uint8Array.of(0xef, 0xbb, 0xbf, 0x61, 0xff));
    yield await failure(() => new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.of(0xff)));
    yield new URL("../a b?c=é#d", "https://EXAMPLE.com:443/x/y/z").href;
    yield [...structuredClone(new Map([[1, { a: [2] }]]))];
  },

  async *order() {
    const events: string[] = [];
    setTimeout(() => events.push("timer"), 0);
    clearTimeout(setTimeout(() => events.push("cleared"), 0));
    queueMicrotask(() => events.push("job"));
    void Promise.resolve().then(() => events.push("promise"));
    events.push("now");
    await sleep(2);
    yield events;
    yield (await Promise.allSettled([Promise.reject(1), Promise.any([2])])).map(({ status }) => status);
  },

  async *promises() {
    yield Promise.resolve().constructor.name;

    const imitation = Object.assign(Object.create(Promise.prototype), { then: (resolve: Function) => resolve(1) });
    yield Promise.resolve(imitation).then((value) => value + 1);

    // These methods are the engine's own, which must work with the SDK's class.
    const { promise, reject } = Promise.withResolvers();
    reject("no");
    const results = [Promise.all([1, "a"]), Promise.any([promise]), Promise.race([promise]), Promise.try(Math.abs, -1)];
    yield results.map((result) => result instanceof Promise);
    yield Promise.all(results.map((result) => result.catch((error) => error.errors ?? error)));
  },

  async *requests({ address }) {
    const echo = `${address}/echo`;
    yield json(fetch(`${echo}?a=é#fragment`, { headers: { "X-Api-Key": " key\n", "x-count": 7 as never } }));
    yield json(fetch(echo, { method: "post", body: "é" }));
    yield json(fetch(new URL(echo), { method: "PUT", body: new URLSearchParams({ a: "b c" }) }));
    yield json(fetch(new Request(echo, { method: "POST", body: Uint8Array.of(97, 98, 99).subarray(1) }).clone()));
    yield await failure(() => fetch(echo, { headers: { "x-api-key": "a\nb" } }));
    yield await failure(() => fetch(echo, { body: "a" }));
    yield await failure(() => fetch(echo, { signal: AbortSignal.abort() }));
    yield await failure(() => fetch("no URL"));

    // ofetch, wretch and openapi-fetch choose a body's encoding like this.
    yield [{}, "text", null].map((body) => body instanceof FormData || body instanceof Blob || body instanceof File);
  },

  async *responses({ address }) {
    const response = await fetch(`${address}/missing`);
    yield [response.status, response.ok, response.headers.get("Content-Length"), response.bodyUsed];
    yield (await Array.fromAsync(response.clone().body!)).map((chunk) => chunk.length);
    yield await failure(() => response.json());
    yield await failure(() => response.text());
    yield (await json(fetch(`${address}/large`))).length;
    yield json(fetch(`${address}/compressible`, { headers: { "accept-encoding": "gzip" } }));
  },

  async *bodies({ address }) {
    for (const coding of ["gzip", "deflate", "gzip,gzip", "two-members", "utf-8"]) {
      yield (await fetch(`${address}/encoded?coding=${coding}`)).text();
    }

    const read = await fetch(`${address}/session`);
    await Array.fromAsync(read.body!);
    const canceled = await fetch(`${address}/session`);
    await canceled.body!.cancel();
    for (const response of [read, canceled]) yield [response.bodyUsed, await failure(() => response.text())];
  },

  async *random() {
    const array = new Uint32Array(12);
    crypto.getRandomValues(array.subarray(4, 8));
    yield [0, 4, 8].map((start) => array.subarray(start, start + 4).some(Boolean));
    yield /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/.test(crypto.randomUUID());
    yield await failure(() => crypto.getRandomValues(new Float32Array(1) as never));
    yield await failure(() => crypto.getRandomValues(new Uint8Array(65537)));
  },

  async *subtle() {
    const { subtle } = crypto;
    const data = bytes("a message").subarray(2);
    for (const hash of ["SHA-1", "sha-256", "SHA-384", "SHA-512"]) {
      const key = await subtle.importKey("raw", bytes("a key"), { name: "hmac", hash }, true, ["verify", "sign"]);
      const signature = await subtle.sign("HMAC", key, data);
      yield [await hex(subtle.digest({ name: hash }, data)), new Uint8Array(signature).toHex()];
      yield Promise.all([signature, signature.slice(0, 8), data].map((it) => subtle.verify("HMAC", key, it, data)));

      const jwk = await subtle.exportKey("jwk", key);
      const copy = await subtle.importKey("jwk", jwk, { name: "HMAC", hash }, true, ["sign"]);
      yield [jwk.k, jwk.alg, key.usages, await hex(subtle.exportKey("raw", copy))];
    }

    const algorithm: HmacKeyGenParams = { name: "HMAC", hash: "SHA-256" };
    const generated = await subtle.generateKey(algorithm, false, ["verify"]);
    yield [(generated.algorithm as HmacKeyAlgorithm).length, generated instanceof CryptoKey];
    yield await failure(() => subtle.sign("HMAC", generated, data));
    yield await failure(() => subtle.exportKey("raw", generated));
    yield await failure(() => subtle.importKey("raw", bytes(""), algorithm, false, ["sign"]));
    yield await failure(() => subtle.importKey("raw", data, algorithm, false, ["encrypt"]));
    yield await failure(() => subtle.digest("MD5", data));
    yield await failure(() => subtle.digest("SHA-256", "text" as never));
  },

  async *jose() {
    const secret = bytes("a secret of at least thirty-two bytes");
    const token = await new SignJWT({ sub: "é" }).setProtectedHeader({ alg: "HS256" }).sign(secret);
    yield [token, (await jwtVerify(token, secret)).payload];
    yield await failure(() => jwtVerify(token, secret.toReversed()));
  },

  async *nonce() {
    yield crypto.randomUUID();
  },

  async *aws({ other, token }) {
    for (const client of [withAws4fetch, withSdk]) {
      yield client(other, token).then((key) => key.toHex(), (error) => error.name);
    }
  },

  async *redirects({ address }) {
    const request = { method: "POST", headers: { "x-api-key": "key" }, body: "text" };
    for (const status of [301, 303, 307]) yield json(fetch(redirect(address, status, "echo"), request));
    yield (await fetch(redirect(address, 302, "echo"))).redirected;
    yield (await fetch(redirect(address, 302, "echo"), { redirect: "manual" })).status;
    yield await failure(() => fetch(redirect(address, 302, "echo"), { redirect: "error" }));
    yield await failure(() => fetch(`${address}/redirect?status=302`));
  },

  async *ky({ address }) {
    yield ky.put("echo", { baseUrl: address, searchParams: { a: 1 }, json: { b: "é" } }).json();
    yield ky(`${address}/missing`).catch((error) => [error.name, error.response.status, error.data.length]);

    // ky waits for 300 ms before its first retry.
    const start = Date.now();
    yield [await ky(`${address}/busy`).text(), Date.now() - start >= 250];
  },

  async *"headers to another host"({ address, other, token }) {
    const headers = { authorization: `Bearer ${token}`, "x-api-key": token, accept: token };
    yield json(fetch(redirect(address, 307, `${other}/echo`), { headers }));
    yield ky.post(redirect(address, 302, `${other}/echo`), { headers, body: token }).json();
    yield ky(redirect(address, 302, redirect(other, 302, `${address}/echo`)), { headers }).json();
  },

  async *"a body to another host"({ address, other, token }) {
    yield ky.post(redirect(address, 307, `${other}/echo`), { json: { token } });
  },

  async *"an uncaught status"({ address }) {
    yield ky(`${address}/missing`, { searchParams: { session: await session(address) } });
  },

  async *"an uncaught body"({ address }) {
    yield json(fetch(`${address}/session`));
  },

  async *"an error with a secret"({ address }) {
    throw new RangeError(`unknown session\n  at ${await session(address)}`);
  },

  async *"endless bodies"() {
    for (let count = 0; count < 200; count++) {
      await failure(() => fetch("https://denied.invalid", { method: "PUT", body: "a" }));
    }
  },

  async *"an unknown compression"({ address }) {
    yield fetch(`${address}/encoded?coding=br`);
  },

  async *"a truncated body"({ address }) {
    yield fetch(`${address}/encoded?coding=truncated`);
  },

  async *"a missing algorithm"() {
    yield crypto.subtle.importKey("pkcs8", bytes(""), { name: "RSA-PSS", hash: "SHA-256" }, false, ["sign"]);
  },

  async *"a missing global"() {
    yield navigator.language;
  },

  async *"a missing property"() {
    yield globalThis.navigator.language;
  },

  async *"a missing body type"() {
    yield new Response("").blob();
  },

  async *"a placeholder"() {
    yield new FormData();
  },

  async *"its own CA"({ address }) {
    yield fetch(address, { dispatcher: {} } as RequestInit);
  },

  async *"no result"() {
    yield new Promise(() => {});
  },
};
