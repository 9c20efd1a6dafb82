// Compares the SDK's own `Promise` with that of Node.js. The argument is the SDK's directory.
// Each program combines promises at random, and must give the same results in the same order.

import assert from "node:assert/strict";
import { setImmediate as idle } from "node:timers/promises";
import { pathToFileURL } from "node:url";

const NodePromise = Promise;
await import(pathToFileURL(`${process.argv[2]}/web/queued-promise.js`));
const SdkPromise = Promise;
globalThis.Promise = NodePromise;
assert.notEqual(SdkPromise, NodePromise);

function fail(reason) {
  throw reason;
}

async function eventsOf(Base, seed) {
  const pick = (items) => items[(seed = (seed * 48271) % 2147483647) % items.length];
  const Class = pick([Base, Base, class extends Base {}]);
  const promises = [Class.resolve("first")];
  const events = [];

  const any = () => pick(promises);
  const value = (name) => pick([name, any(), { then: (resolve) => resolve(name) }, { then: () => fail(name) }]);
  const handler = (name) => {
    const result = value(name);
    return pick([undefined, () => result, () => fail(name)]);
  };
  const makers = [
    (name) => Class.resolve(value(name)),
    (name) => Class.reject(name),
    (name) => Class.try(handler(name)),
    (name) => new Class((resolve, reject) => [resolve(value(name)), reject(name), fail(name)]),
    (name) => any().then(handler(name), handler(`not ${name}`)),
    (name) => any().catch(handler(name)),
    (name) => any().finally(handler(name)),
    (name) => Class[pick(["all", "allSettled", "any", "race"])]([any(), value(name), any()]),
    () => {
      const { promise, resolve } = Class.withResolvers();
      queueMicrotask(() => resolve(promise));
      return promise;
    },
  ];

  for (let step = 0; step < 12; step++) {
    const promise = pick(makers)(`step ${step}`);
    const record = (state) => (result) => events.push([step, state, promise instanceof Class, describe(result)]);
    promise.then(record("fulfilled"), record("rejected"));
    promises.push(promise);
  }
  await idle();
  return events;
}

const describe = (result) => JSON.stringify(result, (_, item) => (item instanceof Error ? item.name : item));

for (let seed = 1; seed <= 2_000; seed++) {
  const expected = await eventsOf(NodePromise, seed);
  assert.equal(expected.length, 12);
  assert.deepEqual(await eventsOf(SdkPromise, seed), expected, `seed ${seed}`);
}
