#!/usr/bin/env bash
# released.sh PYTHON TARGET: the peers and chats that release 9b733a4d stored find their contacts
# in `bed.sh`, and newcomers find them. PYTHON has the package.
python=$1 target=$2 root=$(realpath "$(dirname "$0")/../..")
samples=$root/released/9b733a4d
. "$(dirname "$0")/bed.sh" || exit

# Stored messages expire. Unlike the faketime command, this puts no process before the program.
library=$(faketime -m -f +0 printenv LD_PRELOAD) || untried "needs faketime"
offset=$(printf %+d $(($(date -d 2026-12-29T06:00Z +%s) - $(date +%s))))
back_then=(env "LD_PRELOAD=$library" "FAKETIME=$offset" FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1)

# chat NAME ARGUMENT…: starts a chat that reads NAME.in.
chat() {
  mkfifo "$1.in"
  "${back_then[@]}" "$python" -m peerglass chat --name "$1" --data-dir "talk/$1" \
    --no-lan --carriers anywhere "${@:2}" <>"$1.in" >"$1.log" 2>&1 &
  running="$running $!"
}

tar -xzpf "$samples/anywhere.tar.gz" --no-same-owner --strip-components 1

# Kubo ignores faketime, so its certificates would not be valid yet: it speaks only Noise over TCP.
ip addr add 11.1.0.1/32 dev internet
kubo 1 init --empty-repo --profile test >/dev/null
PEERGLASS_IPFS_BOOTSTRAP=/ip4/11.1.0.1/tcp/4001/p2p/$(python3 "$beds/ipfs/configure.py" kubo1/config 1)
kubo 1 config --json Addresses.Swarm '["/ip4/11.1.0.1/tcp/4001"]'
kubo 1 config --json Swarm.Transports.Security.TLS false
IPFS_PATH=$folder/kubo1 ipfs daemon >kubo.log 2>&1 & running="$running $!"
comes "Daemon is ready" kubo.log

"${back_then[@]}" "$python" "$root/python/tests/released_mail.py" found_anywhere \
  "$samples/words.txt" >mail.log 2>&1 || wrong "cleo is not found"

chat alice; chat bob
comes "this waits for bob" bob.log
chat carol --meet "$(grep -o 'pgi1.*' "$samples/words.txt")"
comes alice carol.log
echo "DM alice from a newcomer" 1<>carol.in
comes "from a newcomer" alice.log
