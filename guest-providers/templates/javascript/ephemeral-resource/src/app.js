/**
 * The `{{name}}` ephemeral resource: a random password that is generated on demand
 * and never stored.
 */

import { random } from "keyhost:plugin/outputs@0.2.0";

// In bytes.
const MINIMUM_LENGTH = 16;
const MAXIMUM_LENGTH = 1024;

/** Declares and validates the block's attributes. */
export const configuration = {
  describe: () => ({
    id: "{{name}}",
    version: "0.1.0",
    attributes: [
      {
        name: "length",
        kind: "number",
        required: false,
        default: "24",
        description: "The number of random bytes in the password.",
      },
    ],
  }),

  check(attributes) {
    const { length } = JSON.parse(attributes);
    if (!Number.isInteger(length) || length < MINIMUM_LENGTH || length > MAXIMUM_LENGTH) {
      throw `length must be an integer from ${MINIMUM_LENGTH} to ${MAXIMUM_LENGTH}`;
    }
  },
};

/** Asks the host for a password, and gets an opaque handle. */
export const ephemeralResource = {
  outputs: () => [
    {
      name: "password",
      kind: "secret-text",
      description: "The password: random bytes in URL-safe base64.",
    },
  ],

  open(attributes) {
    const password = random(JSON.parse(attributes).length, "base64-url");
    return {
      values: "{}",
      secrets: [["password", [{ tag: "secret", val: password }]]],
      // The password does not expire, so the lease is empty.
      lease: { private: "", renewAt: null, endsAt: null },
    };
  },

  renew() {
    throw "there is no lease to renew";
  },

  /** There is nothing to clean up. */
  close() {},
};
