/* A component never exits, so nothing would flush its standard output. */
#include <stdio.h>

#ifdef KEYHOST_DEBUG
[[gnu::constructor]] static void unbuffer(void) { setvbuf(stdout, nullptr, _IONBF, 0); }
#endif
