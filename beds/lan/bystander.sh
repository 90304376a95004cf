#!/usr/bin/env bash
# bystander.sh PROGRAM: a node on the LAN records every message that it receives, while others share, get by
# code and by ticket, and repair. It learns no CID until a receiver uses a bare one.
# Runs in a network namespace of its own. Exits 77 where no LAN can be made.
set -eEu
program=$1 here=$(dirname "$0") folder=$(mktemp -d) running=
trap 'set +e; kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
trap 'echo "line $LINENO failed"; tail -n 20 ./*.log' ERR
ip link set lo up && ip link add one type veth peer name two || { echo "cannot make a cable (veth)"; exit 77; }
ip addr add 10.77.0.1/24 dev one; ip link set one up; ip link set two up
cd "$folder"; export HOME=$folder

at() { XDG_DATA_HOME=$folder/$1.data timeout 120 "$program" "${@:2}"; }
# start NAME ARGUMENT…: runs the program in the background until it serves, and sets NAME to its process.
start() {
  rm -f "$1.log"
  XDG_DATA_HOME=$folder/$1.data "$program" "${@:2}" >"$1.log" 2>&1 & running="$running $!"; declare -g "$1=$!"
  until grep -qs '^serving' "$1.log"; do kill -0 $!; sleep 0.1; done
}
# Joining first makes sure that the announcement reaches the bystander.
share() { start anna share tax --bootstrap "$(grep -oEm 1 '/ip4/10[^ ]+' third.log)"; }
stop() { kill -INT "$1"; wait "$1"; }
shown() { grep -oEm 1 "$1" anna.log; }
code='[0-9]+(-[a-z]+){2}' ticket='pg1[a-z2-7]+' cid='baf[a-z2-7]+'
# overheard RUN: the CIDs of the share that are in a recording.
overheard() { python3 "$here/overheard.py" <(at ben inspect "$1" --as jsonl) <(at ben inspect fetched --as jsonl); }

mkdir -p tax/old; echo private >tax/old/salary; head -c 1100K /dev/urandom >tax/scan
start third node --record quiet --capture wire
share
at ben get --yes "$(shown "$code")" -o by-code >ben.log 2>&1
at ben get "$(shown "$ticket")/old/salary" -o salary >ben.log 2>&1
at carl get "$(shown "$ticket")" -o copy --data-dir carl.data/peerglass --record fetched >carl.log 2>&1
diff -r tax by-code; diff -r tax copy; cmp tax/old/salary salary

# A node announces what it has fetched. It serves a ticket of the absent sharer, and the sharer's repair.
stop "$anna"
start carl node
at dora get "$(shown "$ticket")/old/salary" -o again >dora.log 2>&1
touch -r tax/scan time; dd if=/dev/zero of=tax/scan bs=1K count=1 conv=notrunc status=none; touch -r time tax/scan
at anna repair >repair.log 2>&1
cmp copy/scan tax/scan; cmp salary again
stop "$third"
overheard quiet >overheard.log
[ ! -s overheard.log ]

# The control: the same check finds a CID that is disclosed.
stop "$carl"
start third node --record loud --capture wire
share
at emil get "$(shown "$cid")" -o by-cid >emil.log 2>&1
# The root may have arrived before the bystander was connected. Without the sharer, it stays wanted.
stop "$anna"
XDG_DATA_HOME=$folder/finn.data "$program" get "$(shown "$cid")" -o absent >finn.log 2>&1 & running="$running $!"
for _ in $(seq 120); do overheard loud 2>/dev/null | grep -q "$(shown "$cid")" && break; sleep 0.5; done
stop "$third"
overheard loud >overheard.log
grep -q "$(shown "$cid")" overheard.log
