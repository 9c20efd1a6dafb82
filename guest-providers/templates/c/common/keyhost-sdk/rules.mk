
PYTHON ?= python3
VENV ?= .venv
ZIG ?= $(VENV)/bin/python -m ziglang
CLEAN += $(VENV)

BINDINGS = build/bindings
YYJSON = build/yyjson-4.0.6/yyjson
SOURCES = $(wildcard src/*.c keyhost-sdk/*.c) $(BINDINGS)/plugin.c $(YYJSON)/yyjson.c

# A small stack reduces the initial memory.
STACK_SIZE ?= 65536
# yyjson forces inlining, which doubles its size and takes four times as long to compile.
CFLAGS = --target=wasm32-wasi -mexec-model=reactor -std=gnu23 -Os -UNDEBUG -Wall -Wextra -Werror \
	-Wl,-z,stack-size=$(STACK_SIZE) \
	-DYYJSON_DISABLE_NON_STANDARD=1 -DYYJSON_DISABLE_UTILS=1 -Dyyjson_inline=inline \
	-Ikeyhost-sdk -I$(BINDINGS) -I$(YYJSON)

# A component that sends requests needs WASI's clocks and random bytes to sign them.
WASI_MODE = $$(grep -q wasi:http/ build/core.wasm && echo shut || echo stub)

$(COMPONENT): $(INPUTS) $(SOURCES)
	$(ZIG) cc $(CFLAGS) -g0 -o build/core.wasm $(SOURCES)
	$(KEYHOST) componentize --kind {{kind}} --wasi $(WASI_MODE) --output $@ build/core.wasm

# With -g, Zig takes a minute to compile its libc again. So first try to repeat its link command
# without -s, which keeps the function names.
DEBUG_CC = $(ZIG) cc $(CFLAGS) -fno-inline -DKEYHOST_DEBUG -o build/debug-core.wasm $(SOURCES)
$(DEBUG_COMPONENT): $(INPUTS) $(SOURCES)
	$(ZIG) wasm-ld $$($(DEBUG_CC) -g0 -v 2>&1 | sed -n 's/^wasm-ld\(.*\) -s /\1 /p') || $(DEBUG_CC) -g
	$(KEYHOST) componentize --kind {{kind}} --wasi shut --output $@ build/debug-core.wasm

# The WIT files come with keyhost, so regenerate the bindings when keyhost changes.
$(BINDINGS)/plugin.c: $(KEYHOST_FILE)
	$(KEYHOST) bindings --kind {{kind}} $(BINDINGS)

$(YYJSON)/yyjson.c: keyhost-sdk/yyjson.txt | $(VENV)/.installed
	$(VENV)/bin/python -m pip download --quiet --disable-pip-version-check --no-deps \
		--no-binary :all: --no-build-isolation --require-hashes --requirement $< --dest build
	tar -xzf build/yyjson-4.0.6.tar.gz -C build
	touch $@

$(VENV)/.installed: keyhost-sdk/requirements.txt
	$(PYTHON) -m venv $(VENV)
	$(VENV)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes \
		--requirement $<
	touch $@
