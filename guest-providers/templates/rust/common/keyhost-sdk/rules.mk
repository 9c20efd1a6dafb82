
CARGO_TARGET_DIR ?= target
export CARGO_TARGET_DIR
CLEAN += $(CARGO_TARGET_DIR)

$(COMPONENT): override PROFILE = release
$(DEBUG_COMPONENT): override PROFILE = debug
$(DEBUG_COMPONENT): | build/.created

$(COMPONENT) $(DEBUG_COMPONENT): $(INPUTS) $(wildcard Cargo.*)
	sh keyhost-sdk/build.sh $(PROFILE)
	$(KEYHOST) componentize --output $@ $(CARGO_TARGET_DIR)/wasm32-unknown-unknown/$(PROFILE)/plugin.wasm
