/* Standard base64 with padding (RFC 4648, section 4). */
#include <stddef.h>
#include <stdint.h>

/* Returns a text that ends with NUL. */
char *base64_encode(const uint8_t *bytes, size_t length);

/* Decodes the one spelling of some bytes. False for other texts, and for none. */
bool base64_decode(const char *text, size_t length, uint8_t **bytes, size_t *decoded);
