#!/usr/bin/env bash
# upnp.sh PROGRAM: a home behind a router that lets others in when it is asked to, and somebody outside who has the
# ticket and nothing else. A node that ends takes its wish back, and nobody asks unless the user wants it.
#
#   sharer 10.1.0.2 ── 10.1.0.1 router 192.88.99.1 ── getter 192.88.99.9
#
# Runs in a network namespace of its own. Exits 77 where that cannot be built.
set -u
program=$1 folder=$(mktemp -d) here=$(dirname "$(realpath "$0")") running=
trap 'kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }
wrong() { echo "$*"; tail -n 30 "$folder"/{asked,shared,said,got,errors}; exit 1; }
on() { nsenter --net="/proc/$1/ns/net" "${@:2}"; }
# machine NAME: sets NAME to a process in the machine's namespace.
machine() {
  unshare --net sleep infinity & running="$running $!"; declare -g "$1=$!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
  on $! ip link set lo up || untried "needs ip"
}
# cable ONE NAME IP OTHER NAME IP: connects two machines.
cable() {
  ip link add name "$2" netns "${!1}" type veth peer name "$5" netns "${!4}" || untried "cannot make a cable (veth)"
  on "${!1}" ip addr add "$3/24" dev "$2"; on "${!1}" ip link set "$2" up
  on "${!4}" ip addr add "$6/24" dev "$5"; on "${!4}" ip link set "$5" up
}
machine sharer; machine router; machine getter
cable sharer eth0 10.1.0.2 router lan 10.1.0.1
cable router wan 192.88.99.1 getter eth0 192.88.99.9
on "$sharer" ip route add default via 10.1.0.1
on "$router" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward' || untried "cannot make a router (ip_forward)"
on "$router" nft -f - <<'END' || untried "needs nft; on Debian: apt-get install nftables"
table ip home {
  chain pre { type nat hook prerouting priority dstnat; }
  chain post { type nat hook postrouting priority srcnat; oifname "wan" masquerade; }
}
END

cd "$folder"; export HOME=$folder
touch asked shared said got errors
head -c 2000000 /dev/urandom >film.mp4
# answers OUTSIDE: a router that says that this is its address.
answers() {
  : >asked
  nsenter --net="/proc/$router/ns/net" python3 "$here/router.py" 10.1.0.1 "$1" >asked & box=$!
  running="$running $box"
  until grep -q ready asked; do sleep 0.1; kill -0 $box || untried "needs python3"; done
}
# share FLAG…: shares the film until `end`.
share() {
  : >shared
  XDG_DATA_HOME=$folder/sharer nsenter --net="/proc/$sharer/ns/net" \
    "$program" share --json --network private "$@" film.mp4 >shared 2>said & sharing=$!
  running="$running $sharing"
  until grep -q '"ticket"' shared; do sleep 0.1; kill -0 $sharing || wrong "it is not shared"; done
}
end() { kill -INT $sharing; wait $sharing || wrong "it did not end well"; }

answers 192.88.99.1
share; end
share --upnp --listen /ip4/127.0.0.1/tcp/0; end
grep -q searched asked && wrong "the router was asked although nobody wanted that"

share --upnp
grep -q '"reach":"everybody"' shared || wrong "the ticket does not lead through the router"
ticket=$(sed -n 's/.*"ticket":"\([^"]*\)".*/\1/p' shared)
XDG_DATA_HOME=$folder/sharer "$program" status >got
grep -q "the router lets others in, at /ip4/192.88.99.1/" got || wrong "the status does not say that the router is open"
XDG_DATA_HOME=$folder/getter on "$getter" timeout 60 "$program" get --json "$ticket" -o copy >got 2>errors ||
  wrong "the ticket got nothing"
cmp film.mp4 copy || wrong "what came is something else"
grep -q '"ways":{"direct":1}' got || wrong "the connection is not direct"
end
[ "$(tail -n 1 asked)" = "DeletePortMapping []" ] || wrong "the router still forwards"

# With UPnP remembered, the command that is printed for the code works outside.
export XDG_CONFIG_HOME=$folder/config
"$program" config set upnp true >got
: >shared
XDG_DATA_HOME=$folder/sharer nsenter --net="/proc/$sharer/ns/net" "$program" share film.mp4 >shared 2>said & sharing=$!
running="$running $sharing"
until grep -q 'get pg1' shared; do sleep 0.1; kill -0 $sharing || wrong "it is not shared"; done
by_code=$(grep -o 'get [0-9]*-.* --bootstrap 192.88.99.1:.*' shared) || wrong "no command with the code is printed"
XDG_DATA_HOME=$folder/getter on "$getter" timeout 60 "$program" $by_code --no-config --yes -o by-code >got 2>errors &&
  cmp film.mp4 by-code || wrong "the code got nothing"
end
searches=$(grep -c searched asked)
share --no-upnp; end
[ "$(grep -c searched asked)" = "$searches" ] || wrong "the router was asked despite --no-upnp"
"$program" config unset upnp >got

mkfifo keyboard; exec 3<>keyboard
nsenter --net="/proc/$sharer/ns/net" "$program" chat --data-dir . --name alice --upnp --invite <&3 >shared 2>said & sharing=$!
running="$running $sharing"
until grep -q "the router lets others in" said; do sleep 0.1; kill -0 $sharing || wrong "the chat has ended"; done
end
[ "$(tail -n 1 asked)" = "DeletePortMapping []" ] || wrong "the router still forwards to the chat"

kill $box; wait $box 2>/dev/null
answers none
share --upnp
grep -q "the router does not let others in: .*10.1.0.1 refuses.*--relay" said || wrong "it is not said that the router refuses"
end
