
PYTHON ?= python3
VENV ?= .venv
CLEAN += $(VENV) src/__pycache__ keyhost-sdk/__pycache__
COMPONENTIZE = $(VENV)/bin/componentize-py --quiet --wit-path build/wit --world project

# --stub-wasi would also replace HTTP and storage, so a world that imports them keeps all of
# WASI. keyhost disables the rest.
$(COMPONENT): STUB_WASI = $(if $(shell grep '^[[:space:]]*import wasi:' wit/project.wit),,--stub-wasi)

$(COMPONENT) $(DEBUG_COMPONENT): $(INPUTS) build/wit $(VENV)/.installed
	$(COMPONENTIZE) componentize $(STUB_WASI) --python-path src --python-path keyhost-sdk \
		--output $@ keyhost_main

# Types for an editor.
build/bindings: build/wit $(VENV)/.installed
	rm -rf $@
	$(COMPONENTIZE) bindings $@

build/wit: keyhost-sdk/GENERATED.json $(shell find wit)
	rm -rf $@ && mkdir -p $@ && cp -R keyhost-sdk/wit/. wit/. $@

$(VENV)/.installed: keyhost-sdk/requirements.txt
	$(PYTHON) -m venv $(VENV)
	$(VENV)/bin/python -m pip install --quiet --disable-pip-version-check --require-hashes \
		--requirement $<
	touch $@
