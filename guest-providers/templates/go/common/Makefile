# make         build {{name}}.wasm
# make test    run keyhost's compliance suite
# make debug   build with WASI imports, so that prints and stack traces are logged
# make clean   remove the build output

KEYHOST ?= keyhost
GO ?= go
WASI ?= stub

# For `make test`, if the component needs them: grants (secrets choose_keys network),
# and the URL of a loopback server for its HTTP requests.
GRANTS ?=
MOCK ?=
# The component of an earlier release, whose data this one must still decrypt.
AGAINST ?=

COMPONENT = {{name}}.wasm
SDK = build/keyhost

.PHONY: all test debug clean FORCE
.DELETE_ON_ERROR:

all: $(COMPONENT)

test: $(COMPONENT)
	$(KEYHOST) compliance $(COMPONENT) --strict $(GRANTS:%=--grant %) $(MOCK:%=--mock %) $(AGAINST:%=--against %) $(REPORT)

debug:
	$(MAKE) WASI=shut

# Go tracks its own dependencies. The SDK's allocator needs -checklinkname=0.
$(COMPONENT): $(SDK)/go.mod FORCE
	GOOS=wasip1 GOARCH=wasm $(GO) build -buildmode=c-shared -trimpath -buildvcs=false \
		-ldflags=-checklinkname=0 -o build/core.wasm .
	$(KEYHOST) componentize --kind {{kind}} --wasi $(WASI) --output $@ build/core.wasm

# The SDK comes with keyhost, so regenerate it when keyhost changes.
$(SDK)/go.mod: $(shell command -v $(KEYHOST))
	rm -rf $(SDK)
	$(KEYHOST) bindings --language go --kind {{kind}} $(SDK)

clean:
	rm -rf build $(COMPONENT)
