#!/usr/bin/env bash
# codes.sh PROGRAM [IPV6-PREFIX]: two machines on a cable, and nothing else. One shares, the other knows only the code.
# Runs in a network namespace of its own. Exits 77 where no cable can be made.
set -u
program=$1 prefix=${2-} folder=$(mktemp -d) running=
trap 'kill $running 2>/dev/null; wait; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }
wrong() { echo "$*"; tail -n 20 "$folder"/{shared,said,got,errors}; exit 1; }

on() { nsenter --net="/proc/$1/ns/net" "${@:2}"; }
# machine NAME: sets NAME to a process in the machine's namespace.
machine() {
  unshare --net sleep infinity & running="$running $!"; declare -g "$1=$!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.05; done
  on $! ip link set lo up || untried "needs ip"
}
machine sharer; machine getter
ip link add name one netns "$sharer" type veth peer name two netns "$getter" || untried "cannot make a cable (veth)"
# plug MACHINE DEVICE NUMBER
plug() {
  if [ -z "$prefix" ]; then on "$1" ip addr add "10.77.0.$3/24" dev "$2"
  else on "$1" ip addr add "$prefix$3/64" dev "$2" nodad || untried "needs IPv6"; fi
  on "$1" ip link set "$2" up
}
plug "$sharer" one 1; plug "$getter" two 2

cd "$folder"; export HOME=$folder
touch shared said got errors
mkdir holiday; echo beach >holiday/beach.jpg; head -c 3000000 /dev/urandom >holiday/film.mp4
get() { XDG_DATA_HOME=$folder/getter on "$getter" timeout 60 "$program" "$@" 2>errors >got; }

XDG_DATA_HOME=$folder/sharer nsenter --net="/proc/$sharer/ns/net" \
  "$program" share --json --listed --findable --people 2 holiday >shared 2>said & running="$running $!"
until grep -q '"code"' shared; do sleep 0.1; done
code=$(sed -n 's/.*"code":"\([^"]*\)".*/\1/p' shared)

get get "${code%%-*}-abandon-ability" --yes -o wrong
[ $? = 2 ] && grep -q "the words are wrong" errors || wrong "the getter is not told that the words are wrong"
[ ! -e wrong ] || wrong "a wrong code got something"
grep -q "wrong words" said || wrong "the sharer is not told of a wrong code"

get get "$code" </dev/null && wrong "fetched what nobody agreed to"
grep -q -- "--yes" errors || wrong "it is not said how to agree"

get get "${code//-/ }" --yes -o copy || wrong "the code got nothing"
diff -r holiday copy || wrong "what came is something else"
[ -z "$prefix" ] || exit 0

get list --near --json --seconds 10 || wrong "nothing could be listed"
grep -q '"name":"holiday"' got || wrong "what is offered openly is not listed"

# Only the folder's name is told to strangers, and who asks its owner sees what is in it.
get search --everywhere --json holiday beach || wrong "nobody finds what is findable"
grep -q '"path":"holiday/beach.jpg"' got || wrong "something else is found"
