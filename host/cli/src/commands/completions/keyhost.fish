# Without candidates, this fails, and fish completes file names.
function __keyhost_find_candidates
    set --local words (commandline --current-process --tokenize --cut-at-cursor)
    set --local word (commandline --current-token --cut-at-cursor | string unescape)
    set --global __keyhost_candidates (_KEYHOST_COMPLETE=fish keyhost -- $words "$word" 2>/dev/null)
    set --query __keyhost_candidates[1]
end

complete --command keyhost --condition __keyhost_find_candidates \
    --no-files --keep-order --arguments '$__keyhost_candidates'
