/* Imitates a file system without modes: a new directory directly in $MODELESS gets mode 777. */

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

int mkdir(const char *path, mode_t mode) {
    if (mkdirat(AT_FDCWD, path, mode) != 0) {
        return -1;
    }

    const char *parent = getenv("MODELESS");
    size_t length = strlen(parent);
    if (strncmp(path, parent, length) == 0 && strrchr(path, '/') == path + length) {
        return chmod(path, 0777);
    }
    return 0;
}
