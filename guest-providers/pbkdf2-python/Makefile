# make            build OUTPUT
# make toolchain  set up what builds it
# make clean      remove what was built, and the toolchain

OUTPUT ?= pbkdf2-python.wasm
PYTHON ?= python3
VENV ?= .venv
WIT = ../../wit

.PHONY: all toolchain clean
.DELETE_ON_ERROR:

all: $(OUTPUT)

toolchain: $(VENV)/.installed

$(OUTPUT): $(wildcard src/*.py) $(wildcard $(WIT)/*.wit) $(VENV)/.installed Makefile
	$(VENV)/bin/componentize-py --quiet --wit-path $(WIT) --world key-provider-plugin \
		componentize --stub-wasi --python-path src --output $@ app

# The same pins as in new projects.
$(VENV)/.installed: ../templates/python/common/keyhost-sdk/requirements.txt
	$(PYTHON) -m venv $(VENV)
	$(VENV)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes \
		--requirement $<
	touch $@

clean:
	rm -rf $(VENV) src/__pycache__ $(OUTPUT)
