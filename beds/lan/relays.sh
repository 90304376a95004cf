#!/usr/bin/env bash
# relays.sh PROGRAM CASE [TARGET]: a sender and a receiver that cannot reach each other, and between them a
# machine that both can reach. All addresses are private, as in a company network.
#
#   sender 10.0.1.2 ── 10.0.1.1 middle 10.0.2.1 ── receiver 10.0.2.2
#
# CASE     the middle machine                       expected
# private  relays, and later stops                  the file arrives; then both sides name the relay
# restart  is killed during a transfer, and returns the same `get` completes
# budget   relays 1 MiB a day                       a small file arrives; a large one fails, and the budget is named
# refuses  runs with --no-relaying                  `share --keep`, `status` and `chat` name the relay
# limited  runs Kubo, installed below TARGET        both sides name its limit
# bridges  fetches; the sender has 20 Docker bridges the ticket leads to the real interface
#
# Runs in a network namespace of its own. Exits 77 where that cannot be built.
set -u
program=$1 case=$2 target=${3-} folder=$(mktemp -d) running=
trap '"$program" stop --data-dir "$folder/sender" 2>/dev/null; kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }
wrong() { echo "$*"; tail -n 30 ./*.log; exit 1; }
on() { nsenter --net="/proc/$1/ns/net" "${@:2}"; }
comes() { for _ in $(seq 900); do grep -qs -e "$1" "$2" && return; sleep 0.1; done; wrong "no '$1' in $2"; }
# machine NAME N: sets NAME to a process in the namespace of the machine 10.0.N.2.
machine() {
  unshare --net sleep infinity & running="$running $!"; declare -g "$1=$!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
  # Addresses are reported in the order of their interfaces, so the bridges are made first.
  [ "$case$1" = bridgessender ] && for i in $(seq 10 29); do
    on $! sh -c "ip link add br-$i type bridge && ip addr add 172.30.$i.1/24 dev br-$i && ip link set br-$i up" ||
      untried "cannot make a bridge"
  done
  ip link add name "$1" type veth peer name eth0 netns $! || untried "cannot make a cable (veth)"
  ip addr add "10.0.$2.1/24" dev "$1"; ip link set "$1" up
  on $! sh -c "ip link set lo up; ip addr add 10.0.$2.2/24 dev eth0; ip link set eth0 up; ip route add 10.0.0.0/16 via 10.0.$2.1"
}
# middle FLAG…: starts the relay; sets `relay` to its address and `process` to its id.
middle() {
  "$program" node --data-dir middle --network private --listen /ip4/10.0.1.1/udp/4001/quic-v1 "$@" >middle.log 2>&1 &
  process=$! running="$running $!"
  comes serving middle.log
  relay=$(grep -om 1 '/ip4/10.0.1.1/.*' middle.log)
}
# share FLAG…: shares both files; sets `small` and `large` to their tickets.
share() {
  nsenter --net="/proc/$sender/ns/net" "$program" share --data-dir sender "$@" small large >sender.log 2>&1 &
  running="$running $!"
  comes serving sender.log
  { read -r small; read -r large; } < <(sed -n 's/^  ticket  *//p' sender.log)
}
# get TICKET FILE PATIENCE
get() {
  on "$receiver" "$program" get --data-dir receiver "$1" -o "$2.copy" --patience "$3" >receiver.log 2>&1 && cmp "$2" "$2.copy"
}

ip link set lo up || untried "needs ip"
echo 0 >/proc/sys/net/ipv4/ip_forward
machine sender 1; machine receiver 2
cd "$folder"; export HOME=$folder
echo hello >small; head -c 3M /dev/urandom >large

case $case in
private)
  middle; share --relay "$relay"
  comes "those that reach the relay at 10.0.1.1" sender.log
  get "$large" large 60 || wrong "the file does not arrive"
  kill $process
  comes "the relay at 10.0.1.1:[0-9]* does not answer" sender.log
  get "$small" small 15 && wrong "a file arrives without the relay"
  comes "the relay at 10.0.1.1:[0-9]* does not answer" receiver.log
  middle
  comes "the relay at 10.0.1.1:[0-9]* is available" sender.log
  ;;
restart)
  middle; share --relay "$relay" --up 100K
  get "$large" large 90 & getting=$!
  comes ": fetching" sender.log
  kill -9 $process; wait $process 2>/dev/null
  "$program" limit --data-dir sender --up none >/dev/null
  middle
  wait $getting || wrong "the file does not arrive"
  ! grep -qe "does not offer" -e "not listening" sender.log || wrong "the sender raises a false alarm"
  ;;
budget)
  middle --relay-budget 1M; share --relay "$relay"
  get "$small" small 60 || wrong "a file within the budget does not arrive"
  get "$large" large 15 && wrong "more than the budget is relayed"
  comes "the relay at 10.0.1.1:[0-9]* .*--relay-budget" receiver.log
  comes "relay budget of 1.00 MiB a day is used up" middle.log
  "$program" status --data-dir middle >status.log
  comes "relayed 1\.[0-9]* MiB for others" status.log
  ;;
refuses)
  middle --no-relaying
  on "$sender" "$program" share --data-dir sender --keep --relay "$relay" small >sender.log 2>&1 || wrong "it is not shared"
  comes "the relay at 10.0.1.1:[0-9]* answers but does not offer relaying" sender.log
  "$program" status --data-dir sender >status.log
  comes "does not offer relaying" status.log
  mkfifo keyboard; exec 3<>keyboard
  nsenter --net="/proc/$receiver/ns/net" "$program" chat --data-dir receiver --name bob --relay "$relay" --invite <&3 >receiver.log 2>&1 &
  running="$running $!"
  comes "does not offer relaying" receiver.log
  ;;
limited)
  export PATH=$target/ipfs/bin:$PATH IPFS_PATH=$folder/kubo IPFS_TELEMETRY=off
  command -v ipfs >/dev/null || untried "needs Kubo: with micromamba on the path, cargo xtask test --beds installs it"
  ipfs init --profile test >/dev/null
  # Kubo relays only at a public address.
  ip addr add 11.0.0.1/32 dev lo
  on "$sender" ip route add default via 10.0.1.1; on "$receiver" ip route add default via 10.0.2.1
  ipfs config --json Addresses.Swarm '["/ip4/11.0.0.1/tcp/4001"]'
  ipfs config Internal.Libp2pForceReachability public
  ipfs daemon >middle.log 2>&1 & running="$running $!"
  comes "Daemon is ready" middle.log
  share --relay "/ip4/11.0.0.1/tcp/4001/p2p/$(ipfs config Identity.PeerID)"
  comes "limits each connection to 128 KiB and 120 s" sender.log
  get "$large" large 10 && wrong "Kubo has no limit"
  comes "limits each connection to 128 KiB and 120 s" receiver.log
  ;;
bridges)
  share --network private
  comes "(as 10.0.1.2, 172.30" sender.log
  "$program" get --data-dir middle --network private "$small" -o copy >middle.log 2>&1 || wrong "the ticket leads nowhere"
  ;;
*) wrong "no such case" ;;
esac
