/** Sends `console` output and uncaught exceptions to keyhost's log. */

import { write } from "keyhost:plugin/log@0.2.0";

import { hasClock } from "../build/options.js";

// A message that exceeded the log's limit would hide the exception.
const MAXIMUM_MESSAGE = 10240;

/**
 * The build runs top-level code without keyhost, so its messages wait for a call.
 * @type {[string, string][] | null}
 */
let waiting = [];

/** @type {(level: string, message: string) => void} */
function log(level, message) {
  if (waiting) waiting.push([level, message]);
  else write(level, message.slice(0, MAXIMUM_MESSAGE).toWellFormed());
}

/** @type {(value: unknown) => string} */
function format(value) {
  if (typeof value !== "object" || value instanceof Error) return String(value);
  try {
    // keyhost recognizes a secret in hexadecimal, but not as an object with a field for each byte.
    return JSON.stringify(value, (_, item) => (item instanceof Uint8Array ? item.toHex() : item));
  } catch {
    return Object.prototype.toString.call(value);
  }
}

/** @type {(level: string) => (...values: unknown[]) => void} */
function printer(level) {
  return (...values) => log(level, values.map(format).join(" "));
}

globalThis.console = {
  log: printer("debug"),
  debug: printer("debug"),
  info: printer("info"),
  warn: printer("warn"),
  error: printer("error"),
};

// The clock's stub would trap without naming a line.
if (!hasClock) {
  const realNow = Date.now;
  Date.now = () => {
    if (!waiting) throw new Error("this component has no clock");
    return realNow();
  };
  globalThis.Date = new Proxy(Date, {
    construct: (date, values, target) => Reflect.construct(date, values.length ? values : [date.now()], target),
  });
}

/** @type {(error: Error) => never} */
function crash(error) {
  log("error", String(error));
  for (const frame of String(error.stack).split("\n")) {
    if (frame && !frame.includes("keyhost-sdk/log.js")) log("error", `  ${frame.trim().replace("(/", "(")}`);
  }
  // This fits no WIT type, so it traps. An `Error` could pass for a deliberate refusal.
  throw Symbol("uncaught exception");
}

/**
 * Lets `provide` throw a message, as `fetch` and every other function do.
 * @type {(error: any) => {tag: string, val: string}}
 */
function providerError(error) {
  if (typeof error === "string") return { tag: "key-provider-failure", val: error };
  if (!error?.tag) crash(new TypeError(`provide must throw a string or { tag, val }, not ${format(error)}`));
  return error;
}

/**
 * Wraps the functions of an exported interface.
 * @type {(app: Record<string, any>, name: string) => object}
 */
export function logged(app, name) {
  /** @type {(method: string, values: unknown[]) => unknown} */
  function call(method, values) {
    const messages = waiting ?? [];
    waiting = null;
    for (const [level, message] of messages) log(level, message);
    try {
      if (!app[name]?.[method]) throw new TypeError(`src/app.js does not export ${name}.${method}`);
      return app[name][method](...values);
    } catch (error) {
      if (error instanceof Error) crash(error);
      throw method === "provide" ? providerError(error) : error;
    }
  }
  return new Proxy({}, { get: (_, method) => (...values) => call(String(method), values) });
}
