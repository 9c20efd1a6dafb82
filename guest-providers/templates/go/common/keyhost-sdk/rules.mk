
GO ?= go
SDK = build/keyhost

$(COMPONENT): build/core.wasm
	$(KEYHOST) componentize --kind {{kind}} --wasi stub --output $@ $<

$(DEBUG_COMPONENT): build/core.wasm
	$(KEYHOST) componentize --kind {{kind}} --wasi shut --output $@ $<

# Go tracks its own dependencies. The SDK's allocator needs -checklinkname=0.
.PHONY: build/core.wasm
build/core.wasm: $(SDK)/go.mod
	GOOS=wasip1 GOARCH=wasm $(GO) build -buildmode=c-shared -trimpath -buildvcs=false \
		-ldflags=-checklinkname=0 -o $@ .

# The SDK comes with keyhost, so regenerate it when keyhost changes.
$(SDK)/go.mod: keyhost-sdk/GENERATED.json $(shell command -v $(KEYHOST))
	rm -rf $(SDK)
	$(KEYHOST) bindings --language go --kind {{kind}} $(SDK)
