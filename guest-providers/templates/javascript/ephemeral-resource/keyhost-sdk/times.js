/** Keeps the times of a lease numbers in src/app.js, even if componentize-qjs uses `BigInt`. */

import { toU64 } from "../build/options.js";

/**
 * Leaves an invalid time for the runtime to reject. An exception here could pass for a refusal.
 * @type {(time: any) => unknown}
 */
function convertTime(time) {
  return Number.isFinite(time) ? toU64(Math.trunc(time)) : time;
}

/** @type {(lease: any) => object} */
function convertLease(lease) {
  return { private: lease?.private, renewAt: convertTime(lease?.renewAt), endsAt: convertTime(lease?.endsAt) };
}

/** @type {(resource: Record<string, Function>) => object} */
export function withNumericTimes(resource) {
  if (toU64 === Number) return resource;

  return {
    outputs: resource.outputs,
    open(attributes, keys, now) {
      const opened = resource.open(attributes, keys, Number(now));
      return { ...opened, lease: convertLease(opened?.lease) };
    },
    renew: (state, now) => convertLease(resource.renew(state, Number(now))),
    close: resource.close,
  };
}
