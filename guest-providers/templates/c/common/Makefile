# make         build {{name}}.wasm
# make test    run keyhost's compliance suite
# make clean   remove the build output and the toolchain

KEYHOST ?= keyhost
PYTHON ?= python3
VENV ?= .venv
ZIG ?= $(VENV)/bin/python -m ziglang

# For `make test`, if the component needs them: grants (secrets choose_keys network),
# and the URL of a loopback server for its HTTP requests.
GRANTS ?=
MOCK ?=
# The component of an earlier release, whose data this one must still decrypt.
AGAINST ?=

COMPONENT = {{name}}.wasm
BINDINGS = build/bindings
YYJSON = build/yyjson-4.0.6/yyjson
SOURCES = $(wildcard src/*.c) $(BINDINGS)/plugin.c $(YYJSON)/yyjson.c

# A small stack reduces the initial memory.
CFLAGS = --target=wasm32-wasi -mexec-model=reactor -std=gnu11 -Os -g0 -Wall -Wextra -Werror \
	-Wl,-z,stack-size=65536 \
	-DYYJSON_DISABLE_NON_STANDARD=1 -DYYJSON_DISABLE_UTILS=1 \
	-I$(BINDINGS) -I$(YYJSON)

.PHONY: all test clean
.DELETE_ON_ERROR:

all: $(COMPONENT)

test: $(COMPONENT)
	$(KEYHOST) compliance $(COMPONENT) --strict $(GRANTS:%=--grant %) $(MOCK:%=--mock %) $(AGAINST:%=--against %) $(REPORT)

$(COMPONENT): build/core.wasm
	$(KEYHOST) componentize --kind {{kind}} --output $@ $<

build/core.wasm: $(SOURCES) $(wildcard src/*.h) Makefile
	$(ZIG) cc $(CFLAGS) -o $@ $(SOURCES)

# The WIT files come with keyhost, so regenerate the bindings when keyhost changes.
$(BINDINGS)/plugin.c: $(shell command -v $(KEYHOST))
	$(KEYHOST) bindings --kind {{kind}} $(BINDINGS)

$(YYJSON)/yyjson.c: yyjson.txt | $(VENV)/.installed
	$(VENV)/bin/python -m pip download --quiet --disable-pip-version-check --no-deps \
		--no-binary :all: --no-build-isolation --require-hashes --requirement $< --dest build
	tar -xzf build/yyjson-4.0.6.tar.gz -C build
	touch $@

$(VENV)/.installed: requirements.txt
	$(PYTHON) -m venv $(VENV)
	$(VENV)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes \
		--requirement $<
	touch $@

clean:
	rm -rf build $(VENV) $(COMPONENT)
