# make         build {{name}}.wasm
# make test    run keyhost's compliance suite
# make clean   remove the build output

KEYHOST ?= keyhost
CARGO_TARGET_DIR ?= target
export CARGO_TARGET_DIR

# For `make test`, if the component needs them: grants (secrets choose_keys network),
# and the URL of a loopback server for its HTTP requests.
GRANTS ?=
MOCK ?=
# The component of an earlier release, whose data this one must still decrypt.
AGAINST ?=

COMPONENT = {{name}}.wasm

.PHONY: all test clean
.DELETE_ON_ERROR:

all: $(COMPONENT)

test: $(COMPONENT)
	$(KEYHOST) compliance $(COMPONENT) --strict $(GRANTS:%=--grant %) $(MOCK:%=--mock %) $(AGAINST:%=--against %) $(REPORT)

$(COMPONENT): Cargo.toml build.sh $(shell find src vendor wit -name '*.rs' -o -name '*.wit')
	sh build.sh
	$(KEYHOST) componentize --output $@ $(CARGO_TARGET_DIR)/wasm32-unknown-unknown/release/plugin.wasm

clean:
	rm -rf $(CARGO_TARGET_DIR) $(COMPONENT)
