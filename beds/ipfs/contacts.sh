#!/usr/bin/env bash
# contacts.sh PROGRAM TARGET [random]: two chats in homes of `bed.sh` meet, move, and meet again.
program=$1 target=$2 nat=${3-}
. "$(dirname "$0")/bed.sh"

# chat NAME MACHINE ARGUMENT…: starts a chat that reads NAME.in.
chat() {
  rm -f "$1.log"
  nsenter --net="/proc/${!2}/ns/net" "$program" chat --name "$1" --data-dir "$1.data" \
    --no-lan --carriers anywhere "${@:3}" <>"$1.in" >"$1.log" 2>&1 &
  running="$running $!" chats="$chats $!"
}
# arrives FROM TO TEXT
arrives() { echo "DM $2 $3" >"$1.in"; comes "$3" "$2.log"; }
# providers: the peer ids under anna's latest two keys, except the Kubo node that computes those.
providers() {
  for ago in 0 1; do
    kubo 1 routing findprovs "$(printf 'peerglass/code/1/%s/%s' \
      "$(cat anna.data/chat/*/beyond/*.anywhere/secret)" $(($(date +%s) / 3600 - ago)) | kubo 8 block put)"
  done | grep -vF "${kubo_address[8]##*/}" | sort -u
}

for n in 1 2 3 4; do home "home$n" "$n" $nat; done
dht 8
# A FIFO that no process holds open discards its data, and a chat may start after its first line.
mkfifo anna.in ben.in; exec 3<>anna.in 4<>ben.in; chats=

at home1 chat --anonymous --carriers anywhere </dev/null >refused.log 2>&1 && wrong "it is not refused"
comes "only private transports" refused.log

chat anna home1 --invite; comes pgi1 anna.log
at home3 chat --name carl --data-dir carl.data --no-lan --meet "$(grep -om 1 'pgi1[^ ]*' anna.log)" \
  </dev/null >carl.log 2>&1
comes "needs --transports anywhere" carl.log
chat ben home2 --meet "$(grep -om 1 'pgi1[^ ]*' anna.log)"
comes anna ben.log
arrives ben anna "before the move"
arrives anna ben "see you"

kill -KILL $chats; wait $chats 2>/dev/null
chat anna home3; chat ben home4
arrives anna ben "after the move"
arrives ben anna "found you"
until [ "$(providers | wc -l)" = 2 ]; do
  sleep 1; ((SECONDS < 200)) || wrong "the DHT does not see one peer id for each run"
done
