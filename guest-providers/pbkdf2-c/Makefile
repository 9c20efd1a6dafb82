# make            build OUTPUT
# make toolchain  set up what builds it
# make clean      remove what was built, and the toolchain

KEYHOST ?= keyhost
OUTPUT ?= pbkdf2-c.wasm
PYTHON ?= python3
VENV ?= .venv
ZIG ?= $(VENV)/bin/python -m ziglang

# The same as in new projects.
PINS = ../templates/c/common/keyhost-sdk

BINDINGS = build/bindings
YYJSON = build/yyjson-4.0.6/yyjson
SOURCES = $(wildcard src/*.c) $(BINDINGS)/plugin.c $(YYJSON)/yyjson.c

# A small stack keeps the least memory small.
CFLAGS = --target=wasm32-wasi -mexec-model=reactor -std=gnu23 -Os -g0 -Wall -Wextra -Werror \
	-Wl,-z,stack-size=65536 \
	-DYYJSON_DISABLE_NON_STANDARD=1 -DYYJSON_DISABLE_UTILS=1 -DYYJSON_DISABLE_WRITER=1 \
	-I$(BINDINGS) -I$(YYJSON)

.PHONY: all toolchain clean
.DELETE_ON_ERROR:

all: $(OUTPUT)

toolchain: $(VENV)/.installed $(YYJSON)/yyjson.c

$(OUTPUT): build/core.wasm
	$(KEYHOST) componentize --kind key-provider --output $@ $<

build/core.wasm: $(SOURCES) $(wildcard src/*.h) Makefile
	$(ZIG) cc $(CFLAGS) -o $@ $(SOURCES)

$(BINDINGS)/plugin.c: $(wildcard ../../wit/*.wit)
	$(KEYHOST) bindings --kind key-provider $(BINDINGS)

$(YYJSON)/yyjson.c: $(PINS)/yyjson.txt | $(VENV)/.installed
	$(VENV)/bin/python -m pip download --quiet --disable-pip-version-check --no-deps \
		--no-binary :all: --no-build-isolation --require-hashes --requirement $< --dest build
	tar -xzf build/yyjson-4.0.6.tar.gz -C build
	touch $@

$(VENV)/.installed: $(PINS)/requirements.txt
	$(PYTHON) -m venv $(VENV)
	$(VENV)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes \
		--requirement $<
	touch $@

clean:
	rm -rf build $(VENV) $(OUTPUT)
