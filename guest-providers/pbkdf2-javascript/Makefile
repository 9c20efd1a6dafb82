# make            build OUTPUT
# make toolchain  set up what builds it
# make clean      remove what was built, and the toolchain

OUTPUT ?= pbkdf2-javascript.wasm
WIT = ../../wit

.PHONY: all toolchain clean
.DELETE_ON_ERROR:

all: $(OUTPUT)

toolchain: node_modules/.installed

$(OUTPUT): $(wildcard src/*.js) $(wildcard $(WIT)/*.wit) node_modules/.installed Makefile
	node_modules/.bin/componentize-qjs --wit $(WIT) --world key-provider-plugin \
		--js src/app.js --module-root src --sync --opt-size --stub-wasi --output $@

node_modules/.installed: package-lock.json
	@command -v npm >/dev/null || { echo "error: npm is missing: install Node.js 26 or newer" >&2; exit 1; }
	npm ci --silent --ignore-scripts
	touch $@

clean:
	rm -rf node_modules $(OUTPUT)
