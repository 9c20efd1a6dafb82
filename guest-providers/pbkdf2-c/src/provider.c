/* The `pbkdf2` key provider: a key derived from a passphrase, or from another
 * provider's key, with PBKDF2 (RFC 8018). It mirrors OpenTofu's provider of that
 * name: the same rules, defaults and metadata. */
#include <stdio.h>
#include <stdlib.h>

#include "base64.h"
#include "plugin.h"
#include "yyjson.h"

/* OpenTofu refuses fewer when encrypting. */
#define MINIMUM_ITERATIONS 200000

#define TEXT(literal) {(uint8_t *)(literal), sizeof(literal) - 1}

#define ATTRIBUTE(called, type, text) \
    .name = TEXT(called), .kind = EXPORTS_CONFIGURATION_ATTRIBUTE_TYPE_##type, \
    .description = TEXT(text)

static exports_configuration_attribute_t ATTRIBUTES[] = {
    {ATTRIBUTE("passphrase", PASSPHRASE,
               "The passphrase, at least 16 bytes; either this or chain.")},
    {ATTRIBUTE("chain", KEY_PROVIDER, "A key provider whose key takes the passphrase's place.")},
    {ATTRIBUTE("iterations", NUMBER, "How often the hash function is applied, at least 200000."),
     .default_ = {true, TEXT("600000")}},
    {ATTRIBUTE("key_length", NUMBER, "The length of the key in bytes."),
     .default_ = {true, TEXT("32")}},
    {ATTRIBUTE("salt_length", NUMBER, "The length of the random salt in bytes."),
     .default_ = {true, TEXT("32")}},
    {ATTRIBUTE("hash_function", STRING, "sha256 or sha512."),
     .default_ = {true, TEXT("\"sha512\"")}},
};

void exports_configuration_describe(exports_configuration_descriptor_t *descriptor) {
    *descriptor = (exports_configuration_descriptor_t){
        TEXT("pbkdf2"), TEXT("0.2.0"), {ATTRIBUTES, sizeof ATTRIBUTES / sizeof *ATTRIBUTES}};
}

static yyjson_val *parse(const plugin_string_t *json) {
    return yyjson_doc_get_root(yyjson_read((const char *)json->ptr, json->len, YYJSON_READ_NOFLAG));
}

/* What a key is derived with. */
typedef struct {
    plugin_list_u8_t salt;
    uint32_t iterations;
    uint32_t key_length;
    handles_hash_function_t hash;
} parameters;

/* Zero if it is no whole number from 1 to 2^32 - 1. What is written 1e3 or 1000.0 is
 * a real number to yyjson. */
static uint32_t whole(yyjson_val *object, const char *name) {
    yyjson_val *value = yyjson_obj_get(object, name);
    uint64_t number = yyjson_is_uint(value) ? yyjson_get_uint(value) : 0;
    return number <= UINT32_MAX ? (uint32_t)number : 0;
}

#define NOT_WHOLE " is not a whole number from 1 to 4294967295"

/* Returns what is wrong, or nullptr. So do the functions below. */
static const char *read_parameters(yyjson_val *object, parameters *read) {
    read->iterations = whole(object, "iterations");
    read->key_length = whole(object, "key_length");
    if (!read->iterations) return "iterations" NOT_WHOLE;
    if (!read->key_length) return "key_length" NOT_WHOLE;
    yyjson_val *hash = yyjson_obj_get(object, "hash_function");
    bool sha256 = yyjson_equals_str(hash, "sha256");
    read->hash = sha256 ? HANDLES_HASH_FUNCTION_SHA256 : HANDLES_HASH_FUNCTION_SHA512;
    if (sha256 || yyjson_equals_str(hash, "sha512")) return nullptr;
    return "hash_function is neither sha256 nor sha512";
}

/* An attacker may have written each field. */
static const char *read_metadata(const plugin_string_t *metadata, parameters *read) {
    yyjson_val *stored = parse(metadata), *salt = yyjson_obj_get(stored, "salt");
    if (!base64_decode(yyjson_get_str(salt), yyjson_get_len(salt), &read->salt.ptr,
                       &read->salt.len)) {
        return "salt is not standard base64";
    }
    return read_parameters(stored, read);
}

static const char *check(yyjson_val *given) {
    bool passphrase = yyjson_obj_get(given, "passphrase"), chain = yyjson_obj_get(given, "chain");
    if (passphrase && chain) return "passphrase and chain exclude each other";
    if (!passphrase && !chain) return "either passphrase or chain is needed";
    if (!whole(given, "salt_length")) return "salt_length" NOT_WHOLE;
    parameters fresh;
    const char *problem = read_parameters(given, &fresh);
    if (problem) return problem;
    bool enough = fresh.iterations >= MINIMUM_ITERATIONS;
    return enough ? nullptr : "iterations is dangerously low: at least 200000 are needed";
}

bool exports_configuration_check(plugin_string_t *attributes, plugin_string_t *error) {
    const char *problem = check(parse(attributes));
    if (problem) plugin_string_set(error, problem);
    return !problem;
}

bool exports_key_provider_provide(plugin_string_t *attributes,
                                  exports_key_provider_list_tuple2_string_own_key_t *keys,
                                  plugin_string_t *metadata,
                                  exports_key_provider_provided_t *provided,
                                  exports_key_provider_error_t *error) {
    parameters with;
    if (metadata) {
        const char *problem = read_metadata(metadata, &with);
        if (problem) {
            error->tag = EXPORTS_KEY_PROVIDER_ERROR_INVALID_METADATA;
            plugin_string_set(&error->val.invalid_metadata, problem);
            return false;
        }
    } else {
        yyjson_val *given = parse(attributes);
        read_parameters(given, &with);
        handles_random_bytes(whole(given, "salt_length"), &with.salt);
    }
    /* Either the passphrase or the chain: `check` refuses both. */
    handles_borrow_key_t source = handles_borrow_key(keys->ptr[0].f1);
    provided->key =
        derivation_pbkdf2(source, &with.salt, with.iterations, with.key_length, with.hash);

    char *json;
    int length = asprintf(
        &json, "{\"salt\":\"%s\",\"iterations\":%u,\"hash_function\":\"%s\",\"key_length\":%u}",
        base64_encode(with.salt.ptr, with.salt.len), with.iterations,
        with.hash == HANDLES_HASH_FUNCTION_SHA256 ? "sha256" : "sha512", with.key_length);
    if (length < 0) abort();
    provided->metadata = (plugin_option_string_t){true, {(uint8_t *)json, (size_t)length}};
    return true;
}
