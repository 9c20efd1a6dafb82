"""The one outcome that docs/reference/key-decisions.md gives each row of mistakes.py."""

from mistakes import ONE_VAR_FILE, S3

# After the first three, each state has the key of its own environment.
QUIET, WARNED, REFUSED = "same key", "warned", "refused"
WRONG_WARNED, WRONG_SILENT = "wrong+warns", "wrong+quiet"


def expected(row):
    return for_correct_setup(row) if row.mistake.is_correct else for_mistake(row)


def doubt(row):
    """A warning, which `strict` turns into a refusal."""
    return REFUSED if row.is_strict else WRONG_WARNED


def unnoticed(row):
    """keyhost has no doubt about the inputs. Under `exec`, it still warns if the recipients change."""
    changes_recipients = row.provider.type == "age" and not row.command.is_rewrite
    return WRONG_WARNED if changes_recipients else WRONG_SILENT


def for_correct_setup(row):
    """keyhost is quiet, unless the operator gives it a value that it cannot check."""
    command = row.command
    if not row.selection.is_manual or row.selection.expression == "var.secret":
        return QUIET
    if command.is_rewrite and (command.gives_first_key or row.recovers):
        return REFUSED if row.is_strict else WARNED
    if command.is_rewrite and row.provider.is_opaque:
        return WARNED
    if row.selection_name == "KEYHOST_VAR" and row.is_strict and row.recovers and not command.takes_variables:
        # The value is for keyhost alone, and no state confirms it during a recovery.
        return REFUSED
    return QUIET


def for_mistake(row):
    mistake, command, provider = row.mistake_name, row.command, row.provider
    if mistake == "method":
        return REFUSED if provider.type == "team" else doubt(row)
    if mistake == "switched":
        # `rekey` finds each state's key itself.
        return QUIET if " rekey" in command.line else REFUSED
    if mistake == "KEYHOST_VAR" and row.selection_name == "var_files":
        # They override any other value.
        return QUIET
    if S3 in command.before and mistake not in ("config", "attributes"):
        # The variables of a new workspace's empty state are not checked.
        return WRONG_SILENT
    if row.mistake.settings == ONE_VAR_FILE and command.applies_saved_plan and not provider.is_opaque:
        # The plan has other readers than the `var_files` select.
        return REFUSED
    if mistake == "ignored-value":
        # The starting configuration has production's key, which can decrypt the state.
        return doubt(row)

    decrypts_both = provider.is_opaque or provider.type == "age" or row.recovers
    if not (decrypts_both or command.gives_first_key):
        return REFUSED
    if mistake in ("config", "attributes"):
        return doubt(row)
    if mistake == "secret":
        # Only its use for several states suggests that a secret is wrong.
        return WRONG_WARNED if command.covers_all else WRONG_SILENT
    if row.selection_name == "option" and mistake == "TF_VAR":
        # `--var` overrides the leftover, but applies to every state that the command covers.
        return WRONG_WARNED if command.covers_all else for_correct_setup(row)
    return for_wrong_value(row)


def for_wrong_value(row):
    """keyhost's `var.env` is `dev`, and no failure to decrypt stops the write."""
    mistake, command, selection = row.mistake_name, row.command, row.selection
    is_for_keyhost = mistake in ("KEYHOST_VAR", "one-var-file")
    seems_confirmed = row.provider.is_opaque and not (row.recovers or command.gives_first_key)

    if command.takes_variables or (command.is_rewrite and selection.has_tfvars):
        # keyhost sees that tofu has another value.
        return doubt(row) if is_for_keyhost or seems_confirmed else REFUSED
    if mistake == "forgotten" or (mistake == "KEYHOST_VAR" and row.selection_name == "TF_VAR"):
        return doubt(row)
    if mistake == "one-var-file":
        # `var_files` apply to every workspace.
        return WRONG_WARNED if row.recovers and command.covers_all else unnoticed(row)
    if command.is_rewrite:
        return WRONG_WARNED if seems_confirmed else doubt(row)

    if mistake == "KEYHOST_VAR":
        # keyhost cannot see tofu's value.
        if row.is_strict and (row.recovers or not row.provider.is_opaque):
            return REFUSED
        return WRONG_WARNED if selection.has_tfvars else WRONG_SILENT
    if selection.has_tfvars:
        return WRONG_WARNED if seems_confirmed else REFUSED
    # Both programs have the same wrong value. tofu notices if its plan has another.
    return REFUSED if command.applies_saved_plan else unnoticed(row)
