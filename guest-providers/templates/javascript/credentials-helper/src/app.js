/**
 * The `{{name}}` credentials helper is read-only, and serves the tokens in
 * keyhost's configuration.
 */

/** Declares and validates the block's attributes. */
export const configuration = {
  describe: () => ({ id: "{{name}}", version: "0.1.0", attributes: [] }),

  /** The host's validation of the attributes is sufficient. */
  check() {},
};

/** Selects the token for a client without seeing it. */
export const credentialsHelper = {
  /** keyhost looks up the token by host name. */
  get: () => ({ tag: "configured" }),

  mayStore: refuse,
  mayForget: refuse,
};

function refuse() {
  throw "this helper is read-only; change the token in keyhost's configuration";
}
