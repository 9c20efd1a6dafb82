# make         build acme.wasm
# make test    run keyhost's compliance suite
# make debug   run it with a debug build, and show what the component prints
# make clean   remove the build output and the toolchain

NAME = acme

# The grants that `make test` needs: any of secrets, choose_keys and network.
GRANTS ?=
# The URL of a loopback server for HTTP requests. A helper or lease with examples needs none.
MOCK ?=
# The component of an earlier release, whose data this one must still decrypt.
AGAINST ?=

include keyhost-sdk/rules.mk
