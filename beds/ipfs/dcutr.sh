#!/usr/bin/env bash
# dcutr.sh PROGRAM TARGET: Peerglass and Kubo, each behind a NAT, punch a hole in both roles.
program=$1 target=$2
source "$(dirname "$0")/bed.sh"
dht 2
home anna 1; home ben 2; home carol 3
ben() { IPFS_PATH=$folder/kubo9 on ben timeout 60 ipfs "$@"; }
ben init --empty-repo --profile test >/dev/null
id=$(python3 "$beds/ipfs/configure.py" kubo9/config 9)
ben config --json Addresses.Swarm '["/ip4/0.0.0.0/udp/4001/quic-v1"]'
ben config --json Addresses.AppendAnnounce '["/ip4/21.2.0.1/udp/4001/quic-v1"]'
ben config --json Swarm.RelayClient.StaticRelays "[\"${kubo_address[1]}\"]"
ben config Internal.Libp2pForceReachability private
ben config Routing.Type dhtclient
IPFS_PATH=$folder/kubo9 nsenter --net="/proc/$ben/ns/net" ipfs daemon >ben.log 2>&1 & running="$running $!"
comes "Daemon is ready" ben.log
for _ in $(seq 300); do ben id | grep -q p2p-circuit && break; sleep 0.2; done

# Each file is larger than the relay's limit.
head -c 1000000 /dev/urandom >ours; head -c 1000000 /dev/urandom >theirs
cid=$(ben add -Q theirs)
at carol get --network ipfs --bootstrap "${kubo_address[1]}/p2p-circuit/p2p/$id" "$cid" -o copy >carol.log 2>&1 &&
  cmp theirs copy || wrong "Kubo's file has not arrived"

start anna share --json --network ipfs --relay "${kubo_address[1]}" ours
comes '"cid"' anna.log
ben cat "$(grep -oPm 1 '"cid":"\K[^"]*' anna.log)" 2>cat.log | cmp ours - || wrong "Kubo has not received the file"
