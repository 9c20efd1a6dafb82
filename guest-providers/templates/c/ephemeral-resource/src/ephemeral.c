/* The `{{name}}` ephemeral resource: a random password that is generated on demand
 * and never stored. */
#include "plugin.h"
#include "yyjson.h"

/* In bytes. */
#define MINIMUM_LENGTH 16
#define MAXIMUM_LENGTH 1024

#define TEXT(literal) {(uint8_t *)(literal), sizeof(literal) - 1}

void exports_configuration_describe(exports_configuration_descriptor_t *descriptor) {
    static exports_configuration_attribute_t length = {
        .name = TEXT("length"),
        .kind = EXPORTS_CONFIGURATION_ATTRIBUTE_TYPE_NUMBER,
        .default_ = {true, TEXT("24")},
        .description = TEXT("The number of random bytes in the password."),
    };
    *descriptor = (exports_configuration_descriptor_t){
        .id = TEXT("{{name}}"),
        .version = TEXT("0.1.0"),
        .attributes = {&length, 1},
    };
}

/* Returns zero if the length is not an integer. */
static uint64_t read_length(const plugin_string_t *attributes) {
    yyjson_doc *document = yyjson_read((const char *)attributes->ptr, attributes->len, 0);
    return yyjson_get_uint(yyjson_obj_get(yyjson_doc_get_root(document), "length"));
}

bool exports_configuration_check(plugin_string_t *attributes, plugin_string_t *error) {
    uint64_t length = read_length(attributes);
    if (length < MINIMUM_LENGTH || length > MAXIMUM_LENGTH) {
        plugin_string_set(error, "length must be an integer from 16 to 1024");
        return false;
    }
    return true;
}

void exports_ephemeral_resource_outputs(exports_ephemeral_resource_list_output_t *outputs) {
    static exports_ephemeral_resource_output_t password = {
        .name = TEXT("password"),
        .kind = EXPORTS_EPHEMERAL_RESOURCE_OUTPUT_TYPE_SECRET_TEXT,
        .description = TEXT("The password: random bytes in URL-safe base64."),
    };
    *outputs = (exports_ephemeral_resource_list_output_t){&password, 1};
}

bool exports_ephemeral_resource_open(plugin_string_t *attributes,
                                     exports_ephemeral_resource_list_tuple2_string_own_key_t *keys,
                                     uint64_t now, exports_ephemeral_resource_opened_t *opened,
                                     plugin_string_t *error) {
    (void)keys, (void)now, (void)error;
    /* The password is an opaque handle. */
    static exports_ephemeral_resource_part_t part = {.tag = EXPORTS_EPHEMERAL_RESOURCE_PART_SECRET};
    part.val.secret = outputs_random((uint32_t)read_length(attributes), OUTPUTS_ENCODING_BASE64_URL);
    static exports_ephemeral_resource_tuple2_string_list_part_t password = {TEXT("password"),
                                                                            {&part, 1}};
    /* The password does not expire, so the lease is empty. */
    *opened = (exports_ephemeral_resource_opened_t){
        .values = TEXT("{}"),
        .secrets = {&password, 1},
    };
    return true;
}

bool exports_ephemeral_resource_renew(plugin_string_t *private_, uint64_t now,
                                      exports_ephemeral_resource_lease_t *lease,
                                      plugin_string_t *error) {
    (void)private_, (void)now, (void)lease;
    plugin_string_set(error, "there is no lease to renew");
    return false;
}

/* There is nothing to clean up. */
bool exports_ephemeral_resource_close(plugin_string_t *private_, plugin_string_t *error) {
    (void)private_, (void)error;
    return true;
}
