#!/usr/bin/env bash
# settings.sh PROGRAM: two users on one LAN, of whom only one remembers a relay. The code alone works in both
# directions, also once the relay has stopped. The relay is at an IPv6 address.
#
# Runs in a network namespace of its own. Exits 77 where no cable can be made.
set -u
program=$1 folder=$(mktemp -d) running=
trap 'kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }
wrong() { echo "$*"; tail -n 20 ./*.log; exit 1; }
comes() { for _ in $(seq 900); do grep -qs -e "$1" "$2" && return; sleep 0.1; done; wrong "no '$1' in $2"; }
# as USER ARGUMENT…: replaces this shell by the program.
as() { XDG_CONFIG_HOME=$folder/$1 XDG_DATA_HOME=$folder/$1.data exec "$program" "${@:2}"; }

ip link set lo up || untried "needs ip"
ip link add name one type veth peer name two || untried "cannot make a cable (veth)"
ip addr add 10.77.0.1/24 dev one; ip link set one up; ip link set two up
cd "$folder"; export HOME=$folder
echo hello >file

as relay node --network private --listen /ip6/::1/tcp/4001 >relay.log 2>&1 & relay=$! running="$running $!"
comes "peerglass config set relay '\[::1\]:4001'" relay.log
for user in alice carol; do
  (as $user config set relay '[::1]:4001') || wrong "the relay is not remembered"
done

# Chat uses it with its default transports only.
(as carol chat --name carol --invite --carriers libp2p) </dev/null >chat.log 2>&1 || wrong "the chat fails"
grep -q pinned chat.log && wrong "a chat with chosen transports has used the relay"
(as carol chat --name carol --invite) </dev/null >chat.log 2>&1
grep -q pinned chat.log || wrong "the chat has not used the relay"

# sends SENDER RECEIVER
sends() {
  as "$1" share --json file >"$1.log" 2>&1 & running="$running $!"
  comes '"code"' "$1.log"
  (as "$2" get --yes "$(sed -n 's/.*"code":"\([^"]*\)".*/\1/p' "$1.log" | head -n 1)" -o "from-$1") >get.log 2>&1 &&
    cmp file "from-$1" || wrong "$2 got nothing from $1"
}
sends bob alice
grep -q "first use of the relay \[::1\]:4001" get.log || wrong "the relay was not used"
kill $relay; wait $relay
sends alice bob
