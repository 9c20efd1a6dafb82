/* The `{{name}}` credentials helper is read-only, and serves the tokens in
 * keyhost's configuration. */
#include "plugin.h"

#define TEXT(literal) {(uint8_t *)(literal), sizeof(literal) - 1}

void exports_configuration_describe(exports_configuration_descriptor_t *descriptor) {
    *descriptor = (exports_configuration_descriptor_t){
        .id = TEXT("{{name}}"),
        .version = TEXT("0.1.0"),
    };
}

/* The host's validation of the attributes is sufficient. */
bool exports_configuration_check(plugin_string_t *attributes, plugin_string_t *error) {
    (void)attributes, (void)error;
    return true;
}

/* keyhost looks up the token by host name; the component never sees it. */
bool exports_credentials_helper_get(plugin_string_t *attributes,
                                    exports_credentials_helper_list_tuple2_string_own_key_t *keys,
                                    plugin_string_t *host,
                                    exports_credentials_helper_answer_t *answer,
                                    plugin_string_t *error) {
    (void)attributes, (void)keys, (void)host, (void)error;
    answer->tag = EXPORTS_CREDENTIALS_HELPER_ANSWER_CONFIGURED;
    return true;
}

bool exports_credentials_helper_may_store(plugin_string_t *attributes, plugin_string_t *host,
                                          plugin_string_t *error) {
    (void)attributes, (void)host;
    plugin_string_set(error, "this helper is read-only; change the token in keyhost's configuration");
    return false;
}

bool exports_credentials_helper_may_forget(plugin_string_t *attributes, plugin_string_t *host,
                                           plugin_string_t *error) {
    return exports_credentials_helper_may_store(attributes, host, error);
}
