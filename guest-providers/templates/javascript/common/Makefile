# make         build {{name}}.wasm
# make test    run keyhost's compliance suite
# make debug   build with WASI imports, so that standard output and errors are logged
# make clean   remove the build output and the toolchain

KEYHOST ?= keyhost

# For `make test`, if the component needs them: grants (secrets choose_keys network),
# and the URL of a loopback server for its HTTP requests.
GRANTS ?=
MOCK ?=
# The component of an earlier release, whose data this one must still decrypt.
AGAINST ?=

COMPONENT = {{name}}.wasm

# --stub-wasi would also replace HTTP and storage, so a world that imports them keeps all of
# WASI. keyhost disables the rest.
STUB_WASI ?= $(if $(shell grep '^[[:space:]]*import wasi:' wit/project.wit),,--stub-wasi)

.PHONY: all test debug clean
.DELETE_ON_ERROR:

all: $(COMPONENT)

test: $(COMPONENT)
	$(KEYHOST) compliance $(COMPONENT) --strict $(GRANTS:%=--grant %) $(MOCK:%=--mock %) $(AGAINST:%=--against %) $(REPORT)

debug:
	rm -f $(COMPONENT)
	$(MAKE) $(COMPONENT) STUB_WASI=

$(COMPONENT): $(wildcard src/*.js) $(wildcard wit/*.wit wit/deps/*/*.wit) node_modules/.installed build.js Makefile
	node build.js $@ --world project --js src/app.js --module-root src --sync --opt-size $(STUB_WASI)

node_modules/.installed: package-lock.json
	npm ci --silent --ignore-scripts
	touch $@

clean:
	rm -rf build node_modules $(COMPONENT)
