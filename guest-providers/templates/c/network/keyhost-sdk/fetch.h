/* A blocking HTTP client. A component that calls it needs the `network` grant. */
#ifndef FETCH_H
#define FETCH_H

#include "plugin.h"

typedef struct {
    const char *name, *value;
} fetch_header_t;

typedef struct {
    const char *method, *url;
    const fetch_header_t *headers;
    size_t header_count;
    const void *body;
    size_t body_length;
} fetch_request_t;

typedef struct {
    uint16_t status;
    /* `f0` is the name, in lower case, and `f1` the value. */
    wasi_http_types_list_tuple2_field_key_field_value_t headers;
    plugin_list_u8_t body;
} fetch_response_t;

/* Sends a request, and returns true if there is a response, whatever its status. Otherwise it
 * sets `error` to a message, which never quotes a path, a header or a body. */
bool fetch(const fetch_request_t *request, fetch_response_t *response, plugin_string_t *error);

#endif
