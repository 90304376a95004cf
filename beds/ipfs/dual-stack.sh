#!/usr/bin/env bash
# dual-stack.sh PROGRAM TARGET: a home that reaches the public network over IPv6, and also has IPv4 behind
# a NAT, exchanges files with a home that has only IPv4.
program=$1 target=$2
source "$(dirname "$0")/bed.sh"
dht 1
home both 1; home ipv4 2
ip link add name both6 master internet up type veth peer name eth1 netns "$both"
on both sh -ec "ip addr add 2a00:99::1/16 dev eth1 nodad; ip link set eth1 up"
# More than the relays carry.
head -c 1000000 /dev/urandom >file

entry() { [ "$1" = both ] && echo "${kubo_address[1]/ip4\/11.1.0.1/ip6/2a00:1::1}" || echo "${kubo_address[1]}"; }
send() {
  local code='[0-9]{5}(-[a-z]+){5}'
  PEERGLASS_IPFS_BOOTSTRAP=$(entry "$1") start "$1" share --anywhere --no-upnp file
  comes "$code" "$1.log"
  PEERGLASS_IPFS_BOOTSTRAP=$(entry "$2") at "$2" get --yes --no-upnp "$(grep -oE "$code" "$1.log" | head -n 1)" \
    -o "$2.copy" >"$2.log" 2>&1 && cmp file "$2.copy" || wrong "$1 cannot send to $2"
  kill -INT "$started"; wait "$started"
}
send both ipv4
send ipv4 both
