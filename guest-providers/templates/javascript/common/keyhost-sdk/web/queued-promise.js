/**
 * A `Promise` whose jobs go through `queueMicrotask`: https://tc39.es/ecma262/#sec-promise-objects
 *
 * The polyfill of core-js took a third of a call in this interpreter. Little is needed, because
 * the engine's other methods, such as `all` and `catch`, work with any class of promise.
 */

const NativePromise = globalThis.Promise;

/** @typedef {"pending" | "fulfilled" | "rejected"} State */

class Promise {
  /** @type {State} */
  #state = "pending";
  #result;
  /** @type {(() => void)[]} The jobs that wait for the result. */
  #reactions = [];
  #isHandled = false;

  /** @param {(resolve: (value: any) => void, reject: (reason: any) => void) => void} executor */
  constructor(executor) {
    if (typeof executor !== "function") throw new TypeError("a promise needs a function");
    this.#run(executor);
  }

  /** @type {(value: any) => Promise} */
  static resolve(value) {
    // `instanceof` would also accept a proxy, or an object that only has the prototype.
    const isPromise = Object(value) === value && #state in value;
    if (isPromise && value.constructor === this) return value;
    return new this((resolve) => resolve(value));
  }

  static get [Symbol.species]() {
    return this;
  }

  /** @type {(onFulfilled?: Function, onRejected?: Function) => Promise} */
  then(onFulfilled, onRejected) {
    this.#isHandled = true;
    const Species = this.constructor?.[Symbol.species] ?? Promise;

    return new Species((resolve, reject) => {
      const react = () => {
        const isFulfilled = this.#state === "fulfilled";
        const handler = isFulfilled ? onFulfilled : onRejected;
        try {
          if (typeof handler === "function") resolve(handler(this.#result));
          else if (isFulfilled) resolve(this.#result);
          else reject(this.#result);
        } catch (error) {
          reject(error);
        }
      };

      if (this.#state === "pending") this.#reactions.push(react);
      else queueMicrotask(react);
    });
  }

  /** @type {(onSettled?: Function) => Promise} */
  finally(onSettled) {
    if (typeof onSettled !== "function") return this.then();

    const Species = this.constructor?.[Symbol.species] ?? Promise;
    const after = (finish) => (result) => Species.resolve(onSettled()).then(() => finish(result));
    return this.then(
      after((value) => value),
      after((reason) => {
        throw reason;
      }),
    );
  }

  get [Symbol.toStringTag]() {
    return "Promise";
  }

  /**
   * Calls an executor, or the `then` of another promise. Only its first result counts.
   * @type {(executor: Function, self?: unknown) => void}
   */
  #run(executor, self) {
    let isDecided = false;
    const resolve = (value) => {
      if (isDecided) return;
      isDecided = true;
      this.#follow(value);
    };
    const reject = (reason) => {
      if (isDecided) return;
      isDecided = true;
      this.#settle("rejected", reason);
    };

    try {
      executor.call(self, resolve, reject);
    } catch (error) {
      reject(error);
    }
  }

  /** @type {(value: any) => void} */
  #follow(value) {
    try {
      if (value === this) throw new TypeError("a promise cannot wait for itself");
      const then = Object(value) === value ? value.then : undefined;
      if (typeof then === "function") queueMicrotask(() => this.#run(then, value));
      else this.#settle("fulfilled", value);
    } catch (error) {
      this.#settle("rejected", error);
    }
  }

  /** @type {(state: State, result: unknown) => void} */
  #settle(state, result) {
    this.#state = state;
    this.#result = result;
    while (this.#reactions.length > 0) queueMicrotask(this.#reactions.shift());

    if (state === "rejected" && !this.#isHandled) {
      // The reason could hold a secret.
      setTimeout(() => this.#isHandled || console.debug("a promise was rejected, and nothing awaits it"));
    }
  }
}

/** @type {(target: object, source: object) => void} */
function addMissingMethods(target, source) {
  for (const [name, method] of Object.entries(Object.getOwnPropertyDescriptors(source))) {
    if (!Object.hasOwn(target, name)) Object.defineProperty(target, name, method);
  }
}

addMissingMethods(Promise, NativePromise);
addMissingMethods(Promise.prototype, NativePromise.prototype);
// The bundler renames the class, and some packages recognize a promise by its constructor's name.
Object.defineProperty(Promise, "name", { value: "Promise" });
globalThis.Promise = Promise;

// This one always uses the engine's promises, and core-js defines only what is missing.
delete Array.fromAsync;
