# make demo   build, and decrypt states that real OpenTofu encrypted
# make test   set up and run every test
# make install  the program, the Terraform plugin, manuals and completions, into
#             PREFIX (/usr/local) below DESTDIR; make uninstall removes them
# make deb    the same as a Debian package, make archive as a tar archive, make sbom
#             what is in them, into target/release-files
# make packed  pack the crates, and build from them a keyhost without the compiler of components
# make picture  draw docs/run.svg
# make guests build the guests of every language into target/guests
# make components  build anew what comes with keyhost
# make secrecy  a million random programs that look for a secret
# make endurance  what takes hours: docs/testing.md
# make check  format, lints, docs
# make bench  keyhost beside its peers; writes docs/benchmarks.md, and the figures
#             of docs/state-files.md

CARGO ?= cargo
KEYHOST = target/debug/keyhost
GUESTS = target/guests
TOOLS = target/tools
# What the tests compile too: a component in Python takes a minute.
CACHE = $(CURDIR)/target/tmp/cache
# Every guest in Rust but the SDK and the faulty ones.
OFFICIAL = $(patsubst %/Cargo.toml,%.wasm,$(filter-out sdk/% faulty/%,$(subst guest-providers/,,$(wildcard guest-providers/*/Cargo.toml))))

.DEFAULT_GOAL = demo

include host/packaging/rules.mk

.PHONY: demo endurance fuzz test transcripts guests components bindings secrecy check bench setup tools keyhost clean

secrecy: guests
	KEYHOST_PROGRAMS=1000000 $(CARGO) test --locked --workspace --test secrecy -- --nocapture

endurance: guests fuzz
	KEYHOST_CALLS=100000 $(CARGO) test --locked --workspace --test many_calls
	$(CARGO) test --locked --workspace --test program -- --ignored

# Each target for so many seconds; what is found lies in host/fuzz/artifacts.
FUZZ_SECONDS ?= 600
fuzz: setup
	command -v cargo-fuzz >/dev/null || $(CARGO) install --locked cargo-fuzz@0.13.2
	sh host/fuzz/run.sh $(FUZZ_SECONDS)

demo: setup
	$(CARGO) build --locked --package keyhost-demo
	target/debug/keyhost-demo

# Many tests wait for something: more run at once than there are processors.
export RUST_TEST_THREADS ?= 4

test: tools guests packed transcripts
	PATH="$(CURDIR)/$(TOOLS)/bin:$$PATH" $(CARGO) test --locked --workspace
	$(KEYHOST) compliance $(GUESTS)/*.wasm --strict --jobs 2 --grant secrets --grant network --cache-dir "$(CACHE)" \
		--format junit --output target/compliance.junit.xml
	cd guest-providers && $(CARGO) test --quiet --locked --workspace --lib && $(CARGO) test --quiet --locked --doc --package keyhost-guest

# What users type and see, with the installed program. UPDATE=-iy writes what they see now.
transcripts: tools guests
	$(MAKE) install PROFILE=dev DESTDIR="$(CURDIR)/target/installed" PREFIX=/usr
	env -u TF_ENCRYPTION -u KEYHOST_CONFIG PATH="$(CURDIR)/target/installed/usr/bin:$(CURDIR)/$(TOOLS)/bin:$$PATH" \
		GUESTS="$(CURDIR)/$(GUESTS)" KEYHOST_CACHE_DIR="$(CACHE)" \
		sh -c 'ls -S host/cli/tests/transcripts/*.md | xargs -n 1 -P 4 $(TOOLS)/bin/prysk --shell /bin/bash --indent 4 $(UPDATE)'

guests: keyhost
	sh guest-providers/build-other-languages.sh "$(CURDIR)/$(KEYHOST)" "$(CURDIR)/$(GUESTS)" & \
	sh guest-providers/build.sh "$(CURDIR)/$(KEYHOST)" "$(CURDIR)/$(GUESTS)" --all && wait $$!

components: bindings
	$(MAKE) guests
	cd $(GUESTS) && cp $(OFFICIAL) "$(CURDIR)/host/components/"
	rustc=$$(command -v /usr/bin/rustc || echo rustc); $$rustc --version > host/components/COMPILER
	UPDATE=1 $(CARGO) test --locked --workspace --lib the_bytecode_is_that_of_the_component

# What the SDK for Rust has of the contract.
bindings: setup
	UPDATE=1 $(CARGO) test --locked --workspace --bins the_sdk_has_the_bindings_of_the_contract

# With the tests: one set of features, one build of everything below.
keyhost: setup
	$(CARGO) test --locked --workspace --no-run

setup:
	@command -v $(CARGO) >/dev/null || { echo "error: no cargo: install Rust 1.95 or newer, https://rustup.rs" >&2; exit 1; }
	@command -v cc >/dev/null || { echo "error: no C compiler: install gcc or clang (Debian: apt-get install gcc libc6-dev)" >&2; exit 1; }

tools: setup
	sh host/test-support/setup.sh "$(CURDIR)/$(TOOLS)"

check: setup
	$(CARGO) fmt --all --check
	cd guest-providers && $(CARGO) fmt --all --check
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	cd guest-providers && $(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --locked --workspace --no-deps

bench: guests
	$(CARGO) bench --locked --workspace --bench peers -- --write "$(CURDIR)/docs/benchmarks.md"
	$(CARGO) bench --locked --workspace --bench languages -- --write "$(CURDIR)/docs/writing-a-provider.md"
	$(CARGO) bench --locked --workspace --bench rotation -- --write "$(CURDIR)/docs/state-files.md"

clean:
	$(CARGO) clean
	cd guest-providers && $(CARGO) clean
