
# Cargo gives the files of every project the same names, so each project needs its own directory.
override CARGO_TARGET_DIR = target
CARGO_BUILD_BUILD_DIR ?= target
export CARGO_TARGET_DIR CARGO_BUILD_BUILD_DIR
CLEAN += target

$(COMPONENT): override PROFILE = release
$(DEBUG_COMPONENT): override PROFILE = debug
$(DEBUG_COMPONENT): | build/.created

$(COMPONENT) $(DEBUG_COMPONENT): $(INPUTS) $(wildcard Cargo.*)
	@# In a shared build directory, reuse only the dependencies from crates.io.
	@[ "$$CARGO_BUILD_BUILD_DIR" = target ] || touch keyhost-sdk/src/lib.rs
	sh keyhost-sdk/build.sh $(PROFILE)
	$(KEYHOST) componentize --output $@ $(CARGO_TARGET_DIR)/wasm32-unknown-unknown/$(PROFILE)/plugin.wasm
