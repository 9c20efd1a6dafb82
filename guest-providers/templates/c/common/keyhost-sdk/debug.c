/* A component never exits, so nothing would flush its standard output. */
#include <stdio.h>

#ifdef KEYHOST_DEBUG
__attribute__((constructor)) static void unbuffer(void) { setvbuf(stdout, NULL, _IONBF, 0); }
#endif
