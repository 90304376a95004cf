#!/usr/bin/env bash
# anywhere.sh PROGRAM [RUNS]: the time from `get CODE` to the first byte, between two homes behind NATs that meet
# through eight Kubo nodes. Each home's link has a delay of DELAY_MS (default 50) in each direction.
# The file has one block, which `get -o -` prints only when all of it is verified, and is too large for a relay.
if [ "${1-}" != --isolated ]; then exec unshare --map-root-user --net bash "$0" --isolated "$@"; fi
root=$(realpath "$(dirname "$0")/../..")
program=$(realpath "$2") runs=${3-5} target=${CARGO_TARGET_DIR:-$root/target} DELAY_MS=${DELAY_MS-50}
. "$root/beds/ipfs/bed.sh"

# measure LABEL: prints the milliseconds of each run, in ascending order.
measure() {
  : >times
  for _ in $(seq "$runs"); do
    start anna share --anywhere --once file; comes 'peerglass get [0-9]' anna.log
    # The time to read the code aloud.
    sleep 5
    code=$(grep -oEm 1 '[0-9]{5}(-[a-z]+){5}' anna.log) began=$(date +%s%3N)
    at ben get --yes "$code" -o - 2>ben.log | { read -rn 1 && echo $(($(date +%s%3N) - began)) >>times && cat >/dev/null; } ||
      wrong "nothing arrives"
  done
  echo "$1: $(sort -n times | xargs) ms"
}

dht 8; home anna 1; home ben 2
yes | head -c 66000 >file
measure "all 8 alive"
# One of them is a bootstrap peer.
for n in 2 5 8; do silence "$n"; done
measure "3 of 8 dead"
