/* An instance serves one call, so this frees no memory and drops only the handles that WASI
 * requires it to. */
#include "fetch.h"

#include <stdlib.h>
#include <string.h>

/* The most that WASI accepts in one blocking write. */
#define WRITE_SIZE 4096
#define READ_SIZE (64 << 10)

static const char NO_RESPONSE[] = "no valid response";

typedef struct {
    wasi_http_types_scheme_t scheme;
    plugin_string_t authority, path;
} url_t;

static void *allocate(void *old, size_t size) {
    void *block = realloc(old, size ? size : 1);
    if (!block) abort();
    return block;
}

static bool split_url(const char *text, url_t *url) {
    bool secure = strncmp(text, "https://", 8) == 0;
    if (!secure && strncmp(text, "http://", 7) != 0) return false;
    text += secure ? 8 : 7;
    size_t length = strcspn(text, "/?");
    if (length == 0 || memchr(text, '@', length) || strchr(text, '#')) return false;
    url->scheme.tag = secure ? WASI_HTTP_TYPES_SCHEME_HTTPS : WASI_HTTP_TYPES_SCHEME_HTTP;
    url->authority = (plugin_string_t){(uint8_t *)text, length};
    const char *rest = text + length + (text[length] == '/');
    char *path = strcpy(allocate(nullptr, strlen(rest) + 2), "/");
    plugin_string_set(&url->path, strcat(path, rest));
    return true;
}

/* keyhost buffers the body, so it can be written before the request starts. */
static bool write_body(wasi_http_types_borrow_outgoing_request_t request, const uint8_t *bytes,
                       size_t length) {
    wasi_http_types_own_outgoing_body_t body;
    wasi_io_streams_own_output_stream_t stream;
    if (!wasi_http_types_method_outgoing_request_body(request, &body) ||
        !wasi_http_types_method_outgoing_body_write(wasi_http_types_borrow_outgoing_body(body),
                                                    &stream))
        return false;
    for (size_t start = 0; start < length; start += WRITE_SIZE) {
        size_t left = length - start;
        plugin_list_u8_t chunk = {(uint8_t *)bytes + start, left < WRITE_SIZE ? left : WRITE_SIZE};
        wasi_io_streams_stream_error_t error;
        if (!wasi_io_streams_method_output_stream_blocking_write_and_flush(
                wasi_io_streams_borrow_output_stream(stream), &chunk, &error))
            return false;
    }
    wasi_io_streams_output_stream_drop_own(stream);
    wasi_http_types_error_code_t code;
    return wasi_http_types_static_outgoing_body_finish(body, nullptr, &code);
}

static bool build(const fetch_request_t *request, url_t *url,
                  wasi_http_types_own_outgoing_request_t *outgoing) {
    wasi_http_types_own_fields_t fields = wasi_http_types_constructor_fields();
    for (size_t index = 0; index < request->header_count; index++) {
        const fetch_header_t *header = &request->headers[index];
        plugin_string_t name;
        plugin_string_set(&name, header->name);
        wasi_http_types_field_value_t value = {(uint8_t *)header->value, strlen(header->value)};
        wasi_http_types_header_error_t error;
        if (!wasi_http_types_method_fields_append(wasi_http_types_borrow_fields(fields), &name,
                                                  &value, &error))
            return false;
    }
    *outgoing = wasi_http_types_constructor_outgoing_request(fields);
    wasi_http_types_borrow_outgoing_request_t self =
        wasi_http_types_borrow_outgoing_request(*outgoing);
    wasi_http_types_method_t method = {.tag = WASI_HTTP_TYPES_METHOD_OTHER};
    plugin_string_set(&method.val.other, request->method);
    return wasi_http_types_method_outgoing_request_set_method(self, &method) &&
           wasi_http_types_method_outgoing_request_set_scheme(self, &url->scheme) &&
           wasi_http_types_method_outgoing_request_set_authority(self, &url->authority) &&
           wasi_http_types_method_outgoing_request_set_path_with_query(self, &url->path) &&
           (request->body_length == 0 || write_body(self, request->body, request->body_length));
}

static bool read_body(wasi_http_types_borrow_incoming_response_t response,
                      plugin_list_u8_t *bytes) {
    wasi_http_types_own_incoming_body_t body;
    wasi_io_streams_own_input_stream_t stream;
    if (!wasi_http_types_method_incoming_response_consume(response, &body) ||
        !wasi_http_types_method_incoming_body_stream(wasi_http_types_borrow_incoming_body(body),
                                                     &stream))
        return false;
    *bytes = (plugin_list_u8_t){allocate(nullptr, 0), 0};
    plugin_list_u8_t chunk;
    wasi_io_streams_stream_error_t error;
    while (wasi_io_streams_method_input_stream_blocking_read(
        wasi_io_streams_borrow_input_stream(stream), READ_SIZE, &chunk, &error)) {
        bytes->ptr = allocate(bytes->ptr, bytes->len + chunk.len);
        memcpy(bytes->ptr + bytes->len, chunk.ptr, chunk.len);
        bytes->len += chunk.len;
    }
    return error.tag == WASI_IO_STREAMS_STREAM_ERROR_CLOSED;
}

/* The host logs the details for the operator. */
static const char *describe(const wasi_http_types_error_code_t *code) {
    switch (code->tag) {
    case WASI_HTTP_TYPES_ERROR_CODE_HTTP_REQUEST_DENIED:
        return "the `network` grant does not allow it";
    case WASI_HTTP_TYPES_ERROR_CODE_CONNECTION_LIMIT_REACHED:
        return "too many requests in one call";
    case WASI_HTTP_TYPES_ERROR_CODE_CONNECTION_TIMEOUT:
        return "timed out";
    case WASI_HTTP_TYPES_ERROR_CODE_TLS_CERTIFICATE_ERROR:
        return "TLS error";
    default:
        return NO_RESPONSE;
    }
}

/* Returns the cause of a failure, or nullptr. */
static const char *exchange(const fetch_request_t *request, url_t *url,
                            fetch_response_t *response) {
    wasi_http_types_own_outgoing_request_t outgoing;
    if (!build(request, url, &outgoing)) return "invalid method, URL, header or body";
    wasi_http_types_own_future_incoming_response_t owned;
    wasi_http_types_error_code_t code;
    if (!wasi_http_outgoing_handler_handle(outgoing, nullptr, &owned, &code)) return describe(&code);
    wasi_http_types_borrow_future_incoming_response_t pending =
        wasi_http_types_borrow_future_incoming_response(owned);
    wasi_io_poll_method_pollable_block(wasi_io_poll_borrow_pollable(
        wasi_http_types_method_future_incoming_response_subscribe(pending)));
    wasi_http_types_result_result_own_incoming_response_error_code_void_t result;
    if (!wasi_http_types_method_future_incoming_response_get(pending, &result) || result.is_err)
        return NO_RESPONSE;
    if (result.val.ok.is_err) return describe(&result.val.ok.val.err);
    wasi_http_types_borrow_incoming_response_t incoming =
        wasi_http_types_borrow_incoming_response(result.val.ok.val.ok);
    response->status = wasi_http_types_method_incoming_response_status(incoming);
    wasi_http_types_method_fields_entries(
        wasi_http_types_borrow_fields(wasi_http_types_method_incoming_response_headers(incoming)),
        &response->headers);
    return read_body(incoming, &response->body) ? nullptr : NO_RESPONSE;
}

bool fetch(const fetch_request_t *request, fetch_response_t *response, plugin_string_t *error) {
    url_t url;
    if (!split_url(request->url, &url)) {
        plugin_string_set(error, "invalid URL: expected https://HOST[:PORT][/PATH]");
        return false;
    }
    const char *cause = exchange(request, &url, response);
    if (!cause) return true;
    /* Not sprintf, which imports WASI. */
    char *message =
        allocate(nullptr, sizeof "the request to  failed: " + url.authority.len + strlen(cause));
    strncat(strcpy(message, "the request to "), (const char *)url.authority.ptr, url.authority.len);
    plugin_string_set(error, strcat(strcat(message, " failed: "), cause));
    return false;
}
