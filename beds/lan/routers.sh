#!/usr/bin/env bash
# routers.sh PROGRAM WAY KIND KIND [settings [MATCH]]: two homes, each behind a router of that KIND, and a machine that everybody
# can reach. What one home shares arrives in the other by the ticket alone, or by the code and the name of
# that machine, and the program says WAY, or one of several with | between them. With the WAY `chat`, the
# two talk instead. With `settings`, both remember that machine as HOST:PORT, and the code alone is used.
# Packets between the homes that fit the nft expression MATCH are dropped until the code is entered.
#
#   sharer 10.1.0.2 ── router 192.88.99.1 ──┬── router 192.88.99.2 ── getter 10.2.0.2
#                                           └── friend 192.88.99.9
#
# KIND      gives a machine          lets in
# home      one port for all         who was sent something, from the port that it went to
# moved     the same, another number
# address   one port for all         who was sent something, from any port
# open      one port for all         everybody
# forwarded one port for all         everybody, also before anything was sent
# symmetric another port for each    who was sent something, from the port that it went to
#
# Runs in a network namespace of its own. Exits 77 where that cannot be built.
set -u
program=$1 way=$2 one=$3 other=$4 settings=${5-} dropped=${6-} folder=$(mktemp -d) running=
trap 'kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }
wrong() { tail -n 30 "$folder"/{friend,shared,said,got,errors}; echo "$*"; exit 1; }
on() { nsenter --net="/proc/$1/ns/net" "${@:2}"; }
# machine NAME: sets NAME to a process in the machine's namespace.
machine() {
  unshare --net sleep infinity & running="$running $!"; declare -g "$1=$!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
  on $! ip link set lo up
}
# online NAME IP: a cable from the machine to the Internet, which is a switch here.
online() {
  ip link add name "$1" type veth peer name wan netns "${!1}" || untried "cannot make a cable (veth)"
  ip link set "$1" master internet up
  on "${!1}" ip addr add "$2/24" dev wan; on "${!1}" ip link set wan up
}
# home ROUTER PEER N KIND: the network 10.N.0.0/24 behind a router.
home() {
  on "${!1}" ip link add name lan type veth peer name eth0 netns "${!2}"
  on "${!1}" ip addr add "10.$3.0.1/24" dev lan; on "${!1}" ip link set lan up
  on "${!2}" ip addr add "10.$3.0.2/24" dev eth0; on "${!2}" ip link set eth0 up
  on "${!2}" ip route add default via "10.$3.0.1"
  on "${!1}" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward' || untried "cannot make a router (ip_forward)"
  local in="" out='oifname "wan" masquerade;'
  case $4 in
    moved) out="oifname \"wan\" meta l4proto { tcp, udp } snat ip to 192.88.99.$3 : th sport map { 4001 : 14001 };" ;;
    address) in='iifname "wan" ip saddr . udp dport @met dnat to udp dport map @open;' ;;
    open) in='iifname "wan" dnat to udp dport map @open;' ;;
    forwarded) in="iifname \"wan\" meta l4proto { tcp, udp } dnat to 10.$3.0.2;" ;;
    symmetric) out='oifname "wan" masquerade random;' ;;
  esac
  on "${!1}" nft -f - <<END || untried "needs nft; on Debian: apt-get install nftables"
table ip home {
  map open { type inet_service : ipv4_addr; flags dynamic, timeout; timeout 2m; size 65535; }
  set met { type ipv4_addr . inet_service; flags dynamic, timeout; timeout 2m; size 65535; }
  chain learn {
    type filter hook forward priority 0;
    oifname "wan" meta l4proto udp update @open { udp sport : ip saddr } update @met { ip daddr . udp sport };
  }
  chain pre { type nat hook prerouting priority dstnat; $in }
  chain post { type nat hook postrouting priority srcnat; $out }
  chain router { type filter hook input priority 0; iifname "wan" ct state new drop; }
}
END
}

ip link set lo up || untried "needs ip"
ip link add name internet type bridge || untried "cannot make a switch (bridge)"
ip link set internet up
machine friend; machine first; machine second; machine sharer; machine getter
online friend 192.88.99.9; online first 192.88.99.1; online second 192.88.99.2
home first sharer 1 "$one"; home second getter 2 "$other"
# Guessing a port can outlast the wait for a direct connection, and the transfer then starts on the relay.
if [[ $way = punched && $one$other = *symmetric* ]]; then
  on "$friend" tc qdisc add dev wan root tbf rate 1mbit burst 64k latency 200ms || untried "needs tc"
fi

cd "$folder"; export HOME=$folder
touch friend shared said got errors
head -c 2000000 /dev/urandom >film.mp4
XDG_DATA_HOME=$folder/friend.data nsenter --net="/proc/$friend/ns/net" "$program" node --json --network private \
  --listen /ip4/0.0.0.0/udp/4001/quic-v1 >friend 2>&1 & running="$running $!"
until grep -q '"addresses"' friend; do sleep 0.1; done
relay=$(grep -o '/ip4/192.88.99.9/[^"]*' friend | head -n 1)

if [ "$way" = chat ]; then
  mkfifo keyboard; exec 3<>keyboard
  nsenter --net="/proc/$sharer/ns/net" "$program" chat --json --data-dir . --name alice --relay "$relay" --invite <&3 >shared 2>said &
  running="$running $!"
  comes() { for _ in $(seq 600); do grep -q "$1" "$2" && return; sleep 0.1; done; wrong "no $1 in $2"; }
  comes pgi1 shared
  mkfifo other; exec 4<>other
  nsenter --net="/proc/$getter/ns/net" "$program" chat --json --data-dir . --name bob --meet "$(grep -om 1 'pgi1[^"]*' shared)" <&4 >got 2>errors &
  running="$running $!"
  comes '"here"' got
  echo 'DM alice through two routers' >&4
  comes '"delivered"' got; comes 'through two routers' shared
  exit
fi

by_flag=(--relay "$relay")
if [ -n "$settings" ]; then
  by_flag=()
  grep -q '"relay":\["192.88.99.9:4001"' friend || wrong "the relay does not show its short form"
  for user in sharer getter; do
    XDG_CONFIG_HOME=$folder/$user.config "$program" config set relay 192.88.99.9:4001 || wrong "the relay is not remembered"
  done
fi
if [[ -n $settings && $one = home ]]; then
  doctor() { XDG_CONFIG_HOME=$folder/sharer.config XDG_DATA_HOME=$folder/doctor on "$sharer" "$program" doctor "$@" >got 2>errors; }
  doctor && grep -q "port-preserving NAT, seen as 192.88.99.1:" got && grep -q "192.88.99.9:4001 works" got ||
    wrong "doctor does not report the NAT and the relay"
  doctor --no-config --json && grep -q '"nat":"unknown"' got || wrong "doctor has left the LAN unasked"
fi
XDG_CONFIG_HOME=$folder/sharer.config XDG_DATA_HOME=$folder/sharer nsenter --net="/proc/$sharer/ns/net" \
  "$program" share --json --listen /ip4/0.0.0.0/udp/4001/quic-v1 "${by_flag[@]}" film.mp4 >shared 2>said & running="$running $!"
until grep -q '"ticket"' shared; do sleep 0.1; kill -0 $! || wrong "it is not shared"; done
ticket=$(sed -n 's/.*"ticket":"\([^"]*\)".*/\1/p' shared)
code=$(sed -n 's/.*"code":"\([^"]*\)".*/\1/p' shared)
grep -q '"reach":"everybody"' shared || wrong "the ticket does not lead through the routers"

# fetches WHAT…: it arrives whole, and by the way it should.
fetches() {
  rm -rf getter copy
  XDG_CONFIG_HOME=$folder/getter.config XDG_DATA_HOME=$folder/getter on "$getter" \
    timeout 60 "$program" get --json --listen /ip4/0.0.0.0/udp/4001/quic-v1 "$@" -o copy >got 2>errors ||
    wrong "got nothing: $*"
  cmp film.mp4 copy || wrong "what came is something else"
  grep -qE "\"ways\":\{\"($way)\":1\}" got || wrong "the connection is not $way"
}
if [ -n "$dropped" ]; then
  on "$second" nft "table ip early { chain out { type filter hook forward priority 0; $dropped drop; }; }" ||
    wrong "cannot drop $dropped"
  { until grep -q '"state":"waiting"' shared; do sleep 0.1; done; on "$second" nft delete table ip early; } &
  running="$running $!"
fi
[ -n "$settings" ] || fetches "$ticket"
fetches "${by_flag[@]}" --yes "$code"
