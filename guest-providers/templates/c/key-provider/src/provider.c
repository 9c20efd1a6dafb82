/* The `{{name}}` key provider: a key derived from a passphrase with PBKDF2-SHA512
 * and a random salt, which is stored in the metadata. */
#include <stdio.h>
#include <string.h>

#include "plugin.h"
#include "yyjson.h"

#define ITERATIONS 600000

/* In bytes. */
#define KEY_LENGTH 32
#define SALT_LENGTH 32

#define TEXT(literal) {(uint8_t *)(literal), sizeof(literal) - 1}

void exports_configuration_describe(exports_configuration_descriptor_t *descriptor) {
    static exports_configuration_attribute_t passphrase = {
        .name = TEXT("passphrase"),
        .kind = EXPORTS_CONFIGURATION_ATTRIBUTE_TYPE_PASSPHRASE,
        .required = true,
        .description = TEXT("The passphrase, at least 16 bytes."),
    };
    *descriptor = (exports_configuration_descriptor_t){
        .id = TEXT("{{name}}"),
        .version = TEXT("0.1.0"),
        .attributes = {&passphrase, 1},
    };
}

/* The host's validation of the attributes is sufficient. */
bool exports_configuration_check(plugin_string_t *attributes, plugin_string_t *error) {
    (void)attributes, (void)error;
    return true;
}

/* Reads the salt from stored metadata, which is untrusted. */
static bool read_salt(const plugin_string_t *metadata, uint8_t *salt) {
    static const char DIGITS[] = "0123456789abcdef";
    yyjson_doc *document = yyjson_read((const char *)metadata->ptr, metadata->len, 0);
    yyjson_val *value = yyjson_obj_get(yyjson_doc_get_root(document), "salt");
    const char *text = yyjson_get_str(value);
    if (!text || yyjson_get_len(value) != 2 * SALT_LENGTH || strspn(text, DIGITS) != 2 * SALT_LENGTH) {
        return false;
    }
    for (size_t i = 0; i < 2 * SALT_LENGTH; i++) {
        salt[i / 2] = (uint8_t)(salt[i / 2] << 4 | (strchr(DIGITS, text[i]) - DIGITS));
    }
    return true;
}

bool exports_key_provider_provide(plugin_string_t *attributes,
                                  exports_key_provider_list_tuple2_string_own_key_t *keys,
                                  plugin_string_t *metadata,
                                  exports_key_provider_provided_t *provided,
                                  exports_key_provider_error_t *error) {
    (void)attributes;
    uint8_t stored[SALT_LENGTH];
    plugin_list_u8_t salt = {stored, SALT_LENGTH};
    if (!metadata) {
        handles_random_bytes(SALT_LENGTH, &salt);
    } else if (!read_salt(metadata, stored)) {
        error->tag = EXPORTS_KEY_PROVIDER_ERROR_INVALID_METADATA;
        plugin_string_set(&error->val.invalid_metadata, "salt must be 64 lower-case hex digits");
        return false;
    }
    /* The passphrase is the only secret attribute. It and the key are opaque handles. */
    handles_borrow_key_t passphrase = handles_borrow_key(keys->ptr[0].f1);
    provided->key =
        derivation_pbkdf2(passphrase, &salt, ITERATIONS, KEY_LENGTH, HANDLES_HASH_FUNCTION_SHA512);

    char text[sizeof "{\"salt\":\"\"}" + 2 * SALT_LENGTH] = "{\"salt\":\"";
    for (size_t i = 0; i < SALT_LENGTH; i++) sprintf(text + strlen(text), "%02x", salt.ptr[i]);
    provided->metadata.is_some = true;
    plugin_string_dup(&provided->metadata.val, strcat(text, "\"}"));
    return true;
}
