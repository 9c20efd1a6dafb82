# make         build acme.wasm
# make test    run keyhost's compliance suite
# make debug   run it with a debug build, and show what the component prints
# make clean   remove the build output and the toolchain

NAME = acme

# For `make test`, if the component needs them: grants (secrets choose_keys network),
# and the URL of a loopback server for its HTTP requests.
GRANTS ?=
MOCK ?=
# The component of an earlier release, whose data this one must still decrypt.
AGAINST ?=

include keyhost-sdk/rules.mk
