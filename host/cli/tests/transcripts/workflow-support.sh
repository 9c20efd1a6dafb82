# shellcheck shell=bash
# Helpers that release a project and run the commands of its workflow. Load oci-support.sh first.

# new_project: enters a new repository, whose build copies the file `guest`.
new_project() {
    cd "$(mktemp -d "$TOP/project.XXXXXX")" || return
    keyhost new tuned --language javascript >/dev/null
    cd tuned || return

    sed -i '/^TOOLCHAIN/,$d' keyhost-sdk/rules.mk
    printf 'tuned.wasm: guest\n\tcp guest tuned.wasm\n' >>Makefile
    cp "$REPOSITORY/host/cli/tests/data/tuned.compliance.toml" .
    git init --quiet
}

# release VERSION GUEST: commits and tags a `tuned_` guest with that version. The guest `missing`
# breaks the build.
release() {
    rm -f guest
    if [ "$2" != missing ]; then
        LC_ALL=C sed "s/1[.]0[.]0/$1/g" "$GUESTS/faulty/tuned_$2.wasm" >guest
    fi

    git add --all
    git -c user.name=a -c user.email=a@example.com commit --quiet --message "$1"
    git tag "v$1"
}

# run_job FILE JOB: runs the job's commands that are a `make` step or a block, until one fails.
run_job() {
    local commands
    commands=$(awk -v job="$2:" '
        /^  [a-z]/ { in_job = $1 == job }
        !/^          / { in_block = 0 }
        in_job && (in_block || sub(/- run: make/, "make")) { print }
        /run: [|]$/ { in_block = 1 }
    ' "$1")
    bash -ec "${commands:?}"
}

# workflow TAG [CLONE_OPTION...]: runs the job that must pass before a tag is published, with only the
# `build` and `upgrade` checks. It prints the verdicts, and leaves the whole log in $OUT.
workflow() (
    clone=$(mktemp -d "$TOP/clone.XXXXXX")
    git -c advice.detachedHead=false clone --quiet --branch "$@" "file://$PWD" "$clone"
    cd "$clone" || exit

    GITHUB_REF_NAME=$1 CHECK=build MAKEFLAGS='' run_job .github/workflows/ci.yml compliance &>"$OUT"
    status=$?
    sed -nE '/^error: not every/d; /^(Comparing|Skipping|There|FAILED|error:|help:) /p' "$OUT"
    exit $status
)
