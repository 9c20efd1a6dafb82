/**
 * The `{{name}}` key provider wraps data keys with OpenBao's transit secrets engine.
 * keyhost sends the requests, so the component sees neither the token nor the key.
 */

/** Declares and validates the block's attributes. */
export const configuration = {
  describe: () => ({
    id: "{{name}}",
    version: "0.1.0",
    attributes: [
      string("address", "The URL of the OpenBao server."),
      string("mount", "The engine's path.", '"transit"'),
      string("key_name", "The name of the transit key."),
    ],
  }),

  check(attributes) {
    const block = JSON.parse(attributes);
    checkSegment("key_name", block.key_name);
    for (const segment of trimSlashes(block.mount).split("/")) checkSegment("mount", segment);
  },
};

/** Describes the wrap and unwrap requests. */
export const kmsProviderV2 = {
  authenticationSchemes: () => ["bearer"],

  describeService(attributes) {
    const block = JSON.parse(attributes);
    const engine = `${trimSlashes(block.address)}/v1/${trimSlashes(block.mount)}`;
    /** @type {import("../keyhost-sdk/kms-types.js").Service} */
    const service = {
      wrap_url: `${engine}/encrypt/${block.key_name}`,
      unwrap_url: `${engine}/decrypt/${block.key_name}`,
      authentication: "bearer",
      response_object: "data",
    };
    return JSON.stringify(service);
  },

  metadata(attributes, response) {
    return JSON.stringify({ ciphertext: ciphertext(JSON.parse(response).data) });
  },

  unwrap(attributes, metadata) {
    /** @type {import("../keyhost-sdk/kms-types.js").UnwrapRequest} */
    const request = { fields: { ciphertext: ciphertext(JSON.parse(metadata)) } };
    return JSON.stringify(request);
  },
};

/** Declares a string attribute, which is required unless it has a JSON default. */
function string(name, description, fallback = null) {
  return { name, kind: "string", required: fallback === null, default: fallback, description };
}

function trimSlashes(text) {
  return text.replace(/^\/+|\/+$/g, "");
}

/** Rejects a value that would change the structure of a URL. */
function checkSegment(name, value) {
  if (value === "." || value === ".." || !/^[\w.~-]+$/.test(value)) {
    throw name + " must be a name made of letters, digits, `-`, `.`, `_` and `~`";
  }
}

/** Reads the wrapped key from untrusted JSON. */
function ciphertext(parent) {
  const value = parent?.ciphertext;
  if (typeof value !== "string" || value === "" || !value.isWellFormed()) {
    throw "missing or invalid ciphertext";
  }
  return value;
}
