# make            build OUTPUT
# make toolchain  check that Go is installed
# make clean      remove the build output

OUTPUT ?= pbkdf2-go.wasm
KEYHOST ?= keyhost
GO ?= go

export GOTOOLCHAIN = local
export GOPROXY = off

.PHONY: all toolchain clean

# Go tracks its own dependencies.
all:
	rm -rf build/keyhost
	$(KEYHOST) bindings --language go build/keyhost
	GOOS=wasip1 GOARCH=wasm $(GO) build -buildmode=c-shared -trimpath -buildvcs=false \
		-ldflags=-checklinkname=0 -o build/core.wasm .
	$(KEYHOST) componentize --wasi stub --output $(OUTPUT) build/core.wasm

toolchain:
	$(GO) version >/dev/null

clean:
	rm -rf build $(OUTPUT)
