# shellcheck shell=sh
# The command of `keyhost exec` sources this to wait until keyhost has finished starting it. Before
# then, a signal to both processes can reach the command twice.
is_forwarding=no
trap 'is_forwarding=yes' USR2
kill -USR2 "$PPID"
for _ in $(seq 2400); do
    [ "$is_forwarding" = no ] || break
    sleep 0.05
done
[ "$is_forwarding" = yes ] || exit 1
