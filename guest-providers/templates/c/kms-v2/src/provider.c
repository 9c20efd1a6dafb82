/* The `{{name}}` key provider wraps data keys with OpenBao's transit secrets engine.
 * keyhost sends the requests, so the component sees neither the token nor the key. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "plugin.h"
#include "yyjson.h"

#define TEXT(literal) {(uint8_t *)(literal), sizeof(literal) - 1}
#define STRING(id, help) \
    .name = TEXT(id), .kind = EXPORTS_CONFIGURATION_ATTRIBUTE_TYPE_STRING, .description = TEXT(help)
#define NAME_RULE " must be a name made of letters, digits, `-`, `.`, `_` and `~`"

static bool fail(plugin_string_t *error, const char *message) {
    plugin_string_set(error, message);
    return false;
}

static yyjson_val *parse(const plugin_string_t *json) {
    return yyjson_doc_get_root(yyjson_read((const char *)json->ptr, json->len, 0));
}

/* Returns an empty string if the field is missing or has another type. */
static plugin_string_t field(yyjson_val *object, const char *name) {
    yyjson_val *value = yyjson_obj_get(object, name);
    if (!yyjson_is_str(value)) return (plugin_string_t)TEXT("");
    return (plugin_string_t){(uint8_t *)yyjson_get_str(value), yyjson_get_len(value)};
}

static yyjson_mut_doc *new_object(void) {
    yyjson_mut_doc *json = yyjson_mut_doc_new(nullptr);
    if (!json) abort();
    yyjson_mut_doc_set_root(json, yyjson_mut_obj(json));
    return json;
}

static void add(yyjson_mut_doc *json, yyjson_mut_val *object, const char *name,
                plugin_string_t value) {
    if (!yyjson_mut_obj_add_strn(json, object, name, (char *)value.ptr, value.len)) abort();
}

static bool encode(yyjson_mut_doc *json, plugin_string_t *text, plugin_string_t *error) {
    text->ptr = (uint8_t *)yyjson_mut_write(json, 0, &text->len);
    return text->ptr || fail(error, "failed to encode JSON");
}

static plugin_string_t trim_slashes(plugin_string_t text) {
    while (text.len && text.ptr[0] == '/') text.ptr++, text.len--;
    while (text.len && text.ptr[text.len - 1] == '/') text.len--;
    return text;
}

/* Counts the segments of a path. Returns zero if one would change the structure of a URL. */
static size_t count_segments(plugin_string_t path) {
    size_t count = 0, start = 0;
    for (size_t i = 0; i <= path.len; i++) {
        if (i == path.len || path.ptr[i] == '/') {
            /* Rejects "", "." and "..". */
            if (i - start <= 2 && !memcmp(path.ptr + start, "..", i - start)) return 0;
            count++, start = i + 1;
        } else if (!isalnum(path.ptr[i]) && !memchr("-._~", path.ptr[i], 4)) {
            return 0;
        }
    }
    return count;
}

static plugin_string_t endpoint(yyjson_val *block, plugin_string_t verb) {
    plugin_string_t url = {0}, parts[] = {
        trim_slashes(field(block, "address")), TEXT("/v1/"),
        trim_slashes(field(block, "mount")), verb, field(block, "key_name"),
    };
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        if (!(url.ptr = realloc(url.ptr, url.len + parts[i].len + 1))) abort();
        memcpy(url.ptr + url.len, parts[i].ptr, parts[i].len);
        url.len += parts[i].len;
    }
    return url;
}

void exports_configuration_describe(exports_configuration_descriptor_t *descriptor) {
    static exports_configuration_attribute_t attributes[] = {
        {STRING("address", "The URL of the OpenBao server."), .required = true},
        {STRING("mount", "The engine's path."), .default_ = {true, TEXT("\"transit\"")}},
        {STRING("key_name", "The name of the transit key."), .required = true},
    };
    *descriptor = (exports_configuration_descriptor_t){
        .id = TEXT("{{name}}"),
        .version = TEXT("0.1.0"),
        .attributes = {attributes, sizeof attributes / sizeof *attributes},
    };
}

bool exports_configuration_check(plugin_string_t *attributes, plugin_string_t *error) {
    yyjson_val *block = parse(attributes);
    if (!count_segments(trim_slashes(field(block, "mount")))) return fail(error, "mount" NAME_RULE);
    if (count_segments(field(block, "key_name")) != 1) return fail(error, "key_name" NAME_RULE);
    return true;
}

void exports_kms_provider_v2_authentication_schemes(plugin_list_string_t *schemes) {
    static plugin_string_t bearer = TEXT("bearer");
    *schemes = (plugin_list_string_t){&bearer, 1};
}

/* kms-provider-v2.wit lists the properties. Put a field that names the key or the algorithm
 * in both `wrap_fields` and `fixed_unwrap_fields`, so that stored metadata cannot change it. */
bool exports_kms_provider_v2_describe_service(plugin_string_t *attributes, plugin_string_t *service,
                                              plugin_string_t *error) {
    yyjson_val *block = parse(attributes);
    yyjson_mut_doc *json = new_object();
    add(json, json->root, "wrap_url", endpoint(block, (plugin_string_t)TEXT("/encrypt/")));
    add(json, json->root, "unwrap_url", endpoint(block, (plugin_string_t)TEXT("/decrypt/")));
    yyjson_mut_obj_add_str(json, json->root, "authentication", "bearer");
    yyjson_mut_obj_add_str(json, json->root, "response_object", "data");
    return encode(json, service, error);
}

bool exports_kms_provider_v2_metadata(plugin_string_t *attributes, plugin_string_t *response,
                                      plugin_string_t *metadata, plugin_string_t *error) {
    (void)attributes;
    plugin_string_t wrapped = field(yyjson_obj_get(parse(response), "data"), "ciphertext");
    if (!wrapped.len) return fail(error, "missing ciphertext");
    yyjson_mut_doc *json = new_object();
    add(json, json->root, "ciphertext", wrapped);
    return encode(json, metadata, error);
}

/* The stored metadata is untrusted. */
bool exports_kms_provider_v2_unwrap(plugin_string_t *attributes, plugin_string_t *metadata,
                                    plugin_string_t *request, plugin_string_t *error) {
    (void)attributes;
    plugin_string_t wrapped = field(parse(metadata), "ciphertext");
    if (!wrapped.len) return fail(error, "missing ciphertext");
    yyjson_mut_doc *json = new_object();
    add(json, yyjson_mut_obj_add_obj(json, json->root, "fields"), "ciphertext", wrapped);
    return encode(json, request, error);
}
