/** @file The JSON objects of wit/kms-provider-v2.wit, which documents each property. */

/**
 * @typedef {"none" | "bearer" | "basic" | "x-auth-token" | "x-api-key" | "x-ncp-ocapi-token"
 *   | "x-token-auth" | "body-token" | "exoscale" | "oci"} Authentication
 */

/**
 * The result of `describeService`. Put a field that names the key or the algorithm in both
 * `wrap_fields` and `fixed_unwrap_fields`. Stored metadata controls the values of `unwrap_fields`.
 *
 * @typedef {object} Service
 * @property {string} wrap_url
 * @property {string} unwrap_url
 * @property {Authentication} authentication
 * @property {Record<string, string | number>} [wrap_fields]
 * @property {Record<string, string | number>} [fixed_unwrap_fields]
 * @property {string[]} [unwrap_fields]
 * @property {string} [key_field]
 * @property {string} [response_key_field]
 * @property {"base64" | "base64url"} [encoding]
 * @property {string} [wrap_object]
 * @property {string} [unwrap_object]
 * @property {string} [response_object]
 * @property {string} [key_id_field]
 * @property {string} [key_id]
 * @property {Record<string, string>} [headers]
 * @property {string} [wrap_media_type]
 * @property {string} [unwrap_media_type]
 * @property {boolean} [symmetric]
 */

/**
 * The result of `unwrap`.
 *
 * @typedef {object} UnwrapRequest
 * @property {Record<string, string | number>} fields
 * @property {string} [version]
 */

export {};
