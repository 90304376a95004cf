#!/usr/bin/env bash
# two-machines.sh PROGRAM: two machines on a cable of 20 ms. One shares, the other fetches by CID alone,
# each time as a new peer. Runs in a network namespace of its own. Exits 77 where no cable can be made.
set -u
program=$1 folder=$(mktemp -d) here=$(dirname "$(realpath "$0")") running=
trap 'kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }

on() { nsenter --net="/proc/$1/ns/net" "${@:2}"; }
# machine NAME IP: sets NAME to a process in the machine's namespace.
machine() {
  unshare --net sleep infinity & running="$running $!"; declare -g "$1=$!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
  ip link add name "$1" type veth peer name eth0 netns $! || untried "cannot make a cable (veth)"
  ip link set "$1" up
  on $! ip link set lo up; on $! ip addr add "$2/24" dev eth0; on $! ip link set eth0 up
  # The relay needs frames as they are on a cable.
  ethtool -K "$1" tx off tso off gso off gro off >/dev/null || untried "needs ethtool"
  on $! ethtool -K eth0 tx off tso off gso off gro off >/dev/null
}

ip link set lo up || untried "needs ip"
machine sharer 10.77.0.1; machine getter 10.77.0.2
python3 "$here/relay.py" sharer getter 20 & running="$running $!"

cd "$folder"; export HOME=$folder
echo hello >file
XDG_DATA_HOME=$folder/sharer nsenter --net="/proc/$sharer/ns/net" "$program" share --json file >shared & running="$running $!"
until grep -q cid shared; do sleep 0.1; done
cid=$(sed -n 's/.*"cid":"\([^"]*\)".*/\1/p' shared)
for i in 1 2 3 4 5 6; do
  XDG_DATA_HOME=$folder/getter-$i on $getter timeout 60 "$program" get "$cid" -o "copy-$i" && cmp file "copy-$i" || exit 1
done
