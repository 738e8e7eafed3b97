#!/usr/bin/env bash
# Runs the node given as the argument under Jepsen's Maelstrom, whose launcher is $MAELSTROM.
# Besides an invalid verdict, it fails on what Maelstrom only logs: a node whose output it
# no longer reads, and responses that break the schema.
set -euo pipefail

node=$(realpath "$1")
if ! launcher=$(command -v "${MAELSTROM:-}") || [[ ! -x $launcher ]]; then
	echo "MAELSTROM=${MAELSTROM:-} is not an executable file; set it to the maelstrom script of a Maelstrom release" >&2
	exit 2
fi
launcher=$(realpath "$launcher")
seconds=${SECONDS_EACH:-${TIME:-30s}}
if [[ ! $seconds =~ ^[1-9][0-9]*s?$ ]]; then
	echo "the time limit under Maelstrom is a number of seconds, such as 90s, not $seconds" >&2
	exit 2
fi
work=$(mktemp -d)
log=$work/store/kafka/latest/jepsen.log
echo "Running Jepsen's Maelstrom ($launcher). Results: $work/store/kafka"

run() {
	set -- test -w kafka --bin "$node" --time-limit "${seconds%s}" "$@"
	echo "maelstrom $*"
	(cd "$work" && PAWL_DIR=$(mktemp -d "$work/data.XXXXXX") "$launcher" "$@")
	# Errors during teardown are expected: a running node may write to one that has been stopped.
	if ! awk '/Tearing down n/ { exit } /maelstrom\.process:? Error!|Malformed RPC response/ { print; exit 1 }' "$log"; then
		echo "the log has errors: $log" >&2
		return 1
	fi
}

run --node-count 1 --concurrency 4n --rate 200 --availability 0.95
run --node-count 3 --concurrency 2n --rate 100 --nemesis partition --nemesis-interval 5 --availability 0.9
run --node-count 5 --concurrency 2n --rate 100 --latency 10 --latency-dist exponential \
	--nemesis partition --nemesis-interval 10 --availability 0.9
for commit in quorum switch; do
	run --node-count 3 --concurrency 2n --rate 100 --nemesis partition --nemesis-interval 5 --availability 0.9 commit=$commit
done
# Kills and pauses may hit every node at once, so these runs need no particular availability.
if [[ $("$launcher" test --help 2>&1) == *\`kill\`* ]]; then
	run --node-count 3 --concurrency 2n --rate 100 --nemesis kill --nemesis-interval 5
	# Kills and pauses share one schedule. Together they can leave all nodes down for a whole run, which is then invalid.
	for fault in kill pause; do
		run --node-count 5 --concurrency 2n --rate 100 --nemesis $fault,partition --nemesis-interval 5
	done
else
	echo "This Maelstrom cannot kill or pause nodes, so only partitions were tested."
fi
echo "Passed under Jepsen's Maelstrom. Results: $work/store/kafka"
