"""What docs/reference/key-decisions.md promises for each row of mistakes.py."""

from mistakes import S3

# The outcomes. After the first three, each state has the key of its own environment.
QUIET, WARNED, REFUSED = "same key", "warned", "refused"
WRONG_WARNED, WRONG_SILENT = "wrong+warns", "wrong+quiet"

SAFE = {QUIET, WARNED, REFUSED}
ONLY_A_WARNING = SAFE | {WRONG_WARNED}
LIMIT = ONLY_A_WARNING | {WRONG_SILENT}


def allowed(row):
    return for_correct_setup(row) if row.mistake.is_correct else for_mistake(row)


def doubt(row):
    """A warning, which `strict` turns into a refusal."""
    return SAFE if row.is_strict else ONLY_A_WARNING


def for_correct_setup(row):
    """keyhost is quiet, unless the operator gives it a value that it cannot check."""
    command = row.command
    if not row.selection.is_manual or row.selection.expression == "var.secret":
        return {QUIET}
    if command.is_rewrite and (command.gives_first_key or row.recovers):
        return {REFUSED} if row.is_strict else {WARNED}
    if command.is_rewrite and row.provider.is_opaque:
        return {WARNED}
    if row.selection_name == "KEYHOST_VAR" and row.is_strict and row.recovers and not command.takes_variables:
        # The value is for keyhost alone, and no state confirms it during a recovery.
        return {REFUSED}
    return {QUIET}


def for_mistake(row):
    mistake, command, provider = row.mistake_name, row.command, row.provider
    if mistake == "method":
        return SAFE if provider.type == "team" else doubt(row)
    if S3 in command.before and mistake != "attributes":
        # A new workspace's empty state gets no other check.
        return LIMIT
    if mistake == "ignored-value":
        # The starting configuration has production's key, which can decrypt the state.
        return doubt(row)

    decrypts_both = provider.is_opaque or provider.type == "age" or row.recovers
    if mistake == "switched" or not (decrypts_both or command.gives_first_key):
        return SAFE
    if mistake in ("config", "attributes"):
        return doubt(row)
    if mistake == "secret":
        # Only its use for several states suggests that a secret is wrong.
        return ONLY_A_WARNING if command.covers_all else LIMIT
    if row.selection_name == "var_files":
        # They override any other value.
        return SAFE
    if row.selection_name == "option" and mistake == "TF_VAR":
        # `--var` overrides the leftover, but applies to every state that the command covers.
        return ONLY_A_WARNING if command.covers_all else SAFE
    return for_wrong_value(row)


def for_wrong_value(row):
    """keyhost's `var.env` is `dev`, and no failure to decrypt stops the write."""
    mistake, command, selection = row.mistake_name, row.command, row.selection
    if command.takes_variables:
        is_for_keyhost = mistake in ("KEYHOST_VAR", "one-var-file")
        return doubt(row) if is_for_keyhost or row.provider.is_opaque else SAFE
    if mistake == "forgotten" or (mistake == "KEYHOST_VAR" and row.selection_name == "TF_VAR"):
        return doubt(row)
    if mistake == "one-var-file":
        # `var_files` apply to every workspace.
        return ONLY_A_WARNING if row.recovers and command.covers_all else LIMIT

    shows_change = row.recovers or not row.provider.is_opaque
    if command.is_rewrite:
        return doubt(row) if shows_change or command.gives_first_key or selection.has_tfvars else ONLY_A_WARNING
    if mistake == "KEYHOST_VAR":
        # keyhost cannot see tofu's value.
        if shows_change and row.is_strict:
            return SAFE
        return ONLY_A_WARNING if selection.has_tfvars else LIMIT
    if selection.has_tfvars:
        return SAFE if shows_change else ONLY_A_WARNING
    # Both programs have the same wrong value.
    return LIMIT
