#!/bin/bash
# Lints scripts, Go, workflows and WIT. Run it with `make check-scripts`.
set -euo pipefail
cd "$(dirname "$0")/.."

# files PATHSPEC...: lists matching files, except scripts that predate these linters.
files() {
    git ls-files --cached --others --exclude-standard -- "$@" | grep -vxFf .ci/unlinted.txt || true
}

# The templates import generated bindings.
export MYPYPATH=target/python-bindings
rm -rf $MYPYPATH
make --silent -C guest-providers/pbkdf2-python toolchain
mkdir -p $MYPYPATH
cp -R wit guest-providers/templates/wit $MYPYPATH
sed 's/{{world}}/kms-provider-v2-plugin; include kdf-key-provider-plugin/; s|// import|import|' guest-providers/templates/python/common/wit/project.wit >$MYPYPATH/wit/project.wit
read -ra names < <(make --silent --file guest-providers/templates/python/common/keyhost-sdk/rules.mk --eval "names: ; @printenv MODULE_NAMES" names)
guest-providers/pbkdf2-python/.venv/bin/componentize-py --wit-path $MYPYPATH/wit --world project "${names[@]}" bindings $MYPYPATH
cp guest-providers/templates/python/{common,kms-v2,network}/keyhost-sdk/*.py $MYPYPATH

status=0
files '*.py' | xargs -r ruff check --no-cache --target-version py315 || status=1
# One file at a time, because separate projects use the same module names.
files '*.py' ':!*/tests/*' ':!host/test-support' | xargs -r -n 1 mypy --strict --follow-imports=silent --cache-dir target/mypy || status=1
# That fixture is a copy of a released manual's script.
files '*.sh' .ci/run .ci/rustdoc ':!*/compat/*/check-pins.sh' | xargs -r shellcheck --external-sources || status=1
files '*.go' ':!*/compat/*' | xargs -r "$(go env GOROOT)/bin/gofmt" -d || status=1
actionlint .github/workflows/*.yml guest-providers/templates/common/.github/workflows/*.yml || status=1
zizmor --quiet --offline --strict-collection .github compliance/action.yml || status=1
wasm-tools component wit wit >/dev/null || status=1
exit $status
