
TOOLCHAIN ?= build/toolchain
# npm writes this file when it installs the project's own packages.
PACKAGES = node_modules/.package-lock.json

# --stub-wasi would also replace HTTP and storage, so a world that imports them keeps all of
# WASI. keyhost disables the rest.
$(COMPONENT): STUB_WASI = $(if $(shell grep '^[[:space:]]*import wasi:' wit/project.wit),,--stub-wasi)

$(COMPONENT) $(DEBUG_COMPONENT): $(INPUTS) $(wildcard package*.json) $(TOOLCHAIN)/node_modules/.installed
	node keyhost-sdk/build.js $(TOOLCHAIN)/node_modules/.bin/componentize-qjs $@ \
		--world project --js keyhost-sdk/main.js --module-root . --sync --opt-size $(STUB_WASI)

$(COMPONENT) $(DEBUG_COMPONENT): $(if $(wildcard package-lock.json),$(PACKAGES))

$(PACKAGES): package-lock.json
	npm ci --no-audit --no-fund >&2
	mkdir -p $(@D) && touch $@

$(TOOLCHAIN)/node_modules/.installed: keyhost-sdk/package-lock.json
	mkdir -p $(TOOLCHAIN) && cp keyhost-sdk/package.json $< $(TOOLCHAIN)
	cd $(TOOLCHAIN) && npm ci --silent --ignore-scripts
	touch $@
