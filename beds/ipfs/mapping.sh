#!/usr/bin/env bash
# mapping.sh PROGRAM TARGET: with each protocol, miniupnpd admits a receiver until the sender ends.
program=$1 target=$2
source "$(dirname "$0")/networks.sh"
head -c 300000 /dev/urandom >file
network ben 9 public
n=0
for protocol in PCP NAT-PMP UPnP; do
  name=anna$((++n))
  network $name $n $protocol
  mappings() { on ${name}_router nft list chain inet filter prerouting_miniupnpd | grep -c dnat; }
  at $name doctor --upnp >doctor.log 2>&1
  grep -q "works, with $protocol" doctor.log || wrong "doctor does not report $protocol"
  # The second sender takes over the mappings of the first.
  for signal in KILL INT; do
    start $name share --json --upnp file
    comes '"ticket"' $name.log
    [ "$(mappings)" = 2 ] || wrong "$protocol: $(mappings) mappings instead of one each for TCP and UDP"
    rm -rf ben.home copy
    at ben get "$(grep -om 1 'pg1[^"]*' $name.log | head -n 1)" -o copy >ben.log 2>&1 && cmp file copy ||
      wrong "$protocol: the file has not arrived"
    kill -$signal $started; wait $started 2>/dev/null
  done
  [ "$(mappings)" = 0 ] || wrong "$protocol: the mappings were not removed"
done

# A sender without UDP dials back, although this router answers only after the two have met.
dht 3
network carol 8 "UDP blocked"
start carol share --anywhere --no-upnp file
code='[0-9]{5}(-[a-z]+){5}'
comes "$code" carol.log
at anna2 get --yes "$(grep -oE "$code" carol.log | head -n 1)" -o reversed >anna2.log 2>&1 && cmp file reversed ||
  wrong "the receiver's mapping is not used"
