#!/usr/bin/env bash
# others.sh PROGRAM TARGET: two Kubo nodes and one Helia fetch what we share, and we what they have.
# `cargo xtask test --beds` installs them below TARGET.
#
# Runs in a network namespace of its own. Exits 77 where they are not there.
set -eu
program=$1 target=$2 here=$(dirname "$0") folder=$(mktemp -d) running=
trap 'set +e; "$program" stop 2>/dev/null; kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
trap 'echo "line $LINENO failed"; tail -n 20 ./*.log' ERR
export PATH=$target/ipfs/bin:$PATH HOME=$folder PEERGLASS_DATA_DIR=$folder/ours IPFS_TELEMETRY=off
command -v ipfs >/dev/null && [ -d "$target/helia/node_modules" ] ||
  { echo "needs Kubo and Helia: with micromamba on the path, cargo xtask test --beds installs them"; exit 77; }
ip link set lo up
cd "$folder"
alone=(--network private --listen /ip4/127.0.0.1/tcp/0)
comes() { for _ in $(seq 1200); do grep -qs "$1" "$2" && return; sleep 0.1; done; false; }
kubo() { IPFS_PATH=$folder/$1 timeout 120 ipfs "${@:2}"; }
address() { kubo "$1" id --format '<addrs>' | grep -m 1 /tcp/; }
# decay FILE BLOCK…: wipes blocks as a failing disk does, so that the time of the file stays.
decay() {
  touch -r "$1" time
  for block in "${@:2}"; do dd if=/dev/zero of="$1" bs=1M seek="$block" count=1 conv=notrunc status=none; done
  touch -r time "$1"
}

for node in first second; do
  kubo $node init --profile test >/dev/null
  IPFS_PATH=$folder/$node ipfs daemon >$node.log 2>&1 & running="$running $!"
done
head -c 32M /dev/urandom >original; cp original film
"$program" share --json --keep "${alone[@]}" --hash sha256 --no-permissions --parity 32+4 film >shared.log
cid=$(sed -n '1s/.*"cid":"\([^"]*\)".*/\1/p' shared.log)
"$program" status --json >status.log
ours=$(grep -om 1 '/ip4/127.0.0.1/tcp/[0-9]*' status.log | grep -vm 1 '/0$')/p2p/$(sed 's/.*"peer":"\([^"]*\)".*/\1/' status.log)
comes "Daemon is ready" first.log; comes "Daemon is ready" second.log

# Four of 36 shards are lost and mended, and Kubo, which knows no parity, fetches the file.
decay film 0 7 8 31
"$program" repair >repair.log
cmp original film
kubo first swarm connect "$ours" >/dev/null
kubo first cat "$cid" | cmp original -

# Five are too many for the parity: they come back from Kubo.
decay film 1 2 3 4 5
"$program" repair >repair.log 2>&1
grep -q "help of peers" repair.log; cmp original film

# Neither Kubo has all of a folder, and we put it together.
mkdir album; head -c 3M /dev/urandom >album/one; head -c 3M /dev/urandom >"album/zwei Bäume"
album=$(kubo second add --quieter --recursive --pin=false album)
kubo second block rm "$(kubo first add --quieter album/one)" >/dev/null
"$program" get --json "${alone[@]}" --bootstrap "$(address first)" --bootstrap "$(address second)" "$album" -o copy >got.log
diff -r album copy; grep -q '"sources":2' got.log

# Packages are looked for beside a script.
cp "$here/helia.mjs" .; ln -s "$target/helia/node_modules" .
head -c 5M /dev/urandom >song
node helia.mjs "$ours" "$cid" by-helia song >helia.log 2>helia-errors.log & running="$running $!"
comes /p2p/ helia.log
cmp original by-helia
read -r song helia <helia.log
"$program" get "${alone[@]}" --bootstrap "$helia" "$song" -o from-helia >got.log 2>&1
cmp song from-helia
