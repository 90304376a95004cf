#!/usr/bin/env bash
# probes.sh PROGRAM TARGET: both routers count and drop the probes of a punch, which therefore fails.
program=$1 target=$2
source "$(dirname "$0")/bed.sh"
dht 3
home anna 1; home ben 2 random
for router in anna_router ben_router; do
  on $router nft 'table ip home { chain probes { type filter hook forward priority 0; udp length 9 counter drop; }; }'
done
head -c 1000000 /dev/urandom >file
start anna share --anywhere --no-upnp file
code='[0-9]{5}(-[a-z]+){5}'
comes "$code" anna.log
at ben get --yes --no-upnp "$(grep -oE "$code" anna.log | head -n 1)" -o copy >ben.log 2>&1 && wrong "the file has arrived"
comes "this machine has a random-port .* the peer has a port-preserving" ben.log
comes "this machine has a port-preserving .* the peer has a random-port" anna.log

probes() { on "$1" nft list chain ip home probes | grep -oP 'packets \K[0-9]+'; }
guesses=$(probes anna_router) ports=$(probes ben_router)
echo "$guesses guesses, $ports ports"
((guesses > 0 && guesses <= 8 + 250 * 11 && ports == 256)) || wrong "that is not the number of probes of one punch"
