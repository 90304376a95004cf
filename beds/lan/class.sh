#!/usr/bin/env bash
# class.sh PROGRAM STUDENTS KIB: three weeks of a class, whose students keep the teacher's folder with a
# lecture of that size. Every machine has the firewall of docs/sharing.md. Runs in a network namespace
# of its own.
set -u
program=$1 kib=$3 folder=$(mktemp -d) running=
students=($(seq -f s%g "$2")); first=${students[0]} last=${students[-1]}
trap '{ for name in teacher "${students[@]}"; do crash "$name"; done; kill -KILL $running; wait; } 2>/dev/null; rm -rf "$folder"' EXIT
untried() { echo "$*"; exit 77; }
wrong() { tail -n 20 ./*.log ./*/.local/share/peerglass/node.log; echo "$*"; exit 1; }
on() { nsenter --net="/proc/${!1}/ns/net" "${@:2}"; }
at() { (cd "$folder/$1" && HOME=$PWD on "$1" timeout 120 "$program" "${@:2}"); }
run() { at "$@" >>"$1.log" 2>&1 || wrong "$1 cannot ${*:2}"; }
# comes COMMAND…: waits until it succeeds.
comes() { local end=$((SECONDS + 180)); until "$@"; do [ $SECONDS -lt $end ] || wrong "never: $*"; sleep 0.3; done; }
# status NAME EXPRESSION: evaluates Python on the daemon's status `s`.
status() { at "$1" status --json | python3 -c "import json, sys; s = json.load(sys.stdin); print($2)"; }
shows() { at "$1" status --json | grep -qE "$2"; }
has_ended() { ! at "$1" status >/dev/null 2>&1; }
crash() { has_ended "$1" || { kill -KILL "$(status "$1" 's["process"]')"; comes has_ended "$1"; }; }
publish() {
  at teacher share --json --keep --publish --listed course >shared 2>>teacher.log || wrong "cannot publish"
  cid=$(grep -oP '"cid":"\K\w+' shared) ticket=$(grep -oP '"ticket":"\K\w+' shared)
  rm -rf week; cp -r teacher/course week
}
has_week() { shows "$1" "\"cid\":\"$cid\",[^}]*\"state\":\"complete\""; }
# check NAME: the student has this week's files, and has lost none of their own.
check() {
  comes has_week "$1"
  diff -r -x 'sheet*' -x answers.txt -x notes.txt week "$1/course" || wrong "$1 has other files than the teacher"
  for own in answers.txt notes.txt; do grep -qx "$1" "$1/course/$own" || wrong "$1 has lost $own"; done
  for line in "$1" "$(cat week/sheet.txt)"; do grep -qx "$line" "$1"/course/sheet* || wrong "$1 lacks a sheet with $line"; done
}
is_listed() { at "$first" list --near --json --seconds 2 2>/dev/null | grep -q '"name":"course"'; }

cd "$folder"; unset XDG_DATA_HOME XDG_CONFIG_HOME
ip link add name lan up type bridge mcast_snooping 0 || untried "cannot make a switch (bridge)"
host=1
for name in teacher "${students[@]}"; do
  unshare --net sleep infinity & running="$running $!"; declare "$name=$!"
  until [ "$(readlink /proc/$!/ns/net)" != "$(readlink /proc/$$/ns/net)" ]; do sleep 0.02; done
  ip link add name "$name" master lan up type veth peer name eth0 netns $!
  on "$name" sh -ec "ip link set lo up; ip addr add 10.77.0.$((++host))/24 dev eth0; ip link set eth0 up"
  on "$name" nft 'table inet host { chain in { type filter hook input priority 0; policy drop; iifname "lo" accept;
    ct state established accept; udp dport 5353 accept; meta l4proto { tcp, udp } th dport 4001-4010 accept; }; }' ||
    untried "needs nft; on Debian: apt-get install nftables"
  mkdir "$name"; run "$name" config set port 4001
done

echo "week 1: the teacher is offline at first, and a student's machine crashes during the download"
mkdir -p teacher/course/lectures
head -c "${kib}K" /dev/urandom >teacher/course/lectures/1.mp4
for file in answers sheet plan draft; do echo "week 1" >"teacher/course/$file.txt"; done
publish
for name in "${students[@]}"; do run "$name" follow "$ticket" teacher; done
run teacher stop
run "$last" get --keep teacher/course
shows "$last" '"state":"waiting"' || wrong "$last does not wait"
run teacher node --background --up $((kib / 30))K
comes shows "$last" '"state":"fetching"'
crash "$last"; run "$last" node --background
run teacher limit --up none
for name in "${students[@]}"; do [ "$name" = "$last" ] || run "$name" get --keep teacher/course; done
for name in "${students[@]}"; do
  comes has_week "$name"; diff -r week "$name/course" || wrong "$name has other files than the teacher"
  for own in answers sheet notes; do echo "$name" >>"$name/course/$own.txt"; done
done

echo "week 2: files change on both sides, and an absent student catches up from the others"
crash "$last"; crash teacher
before=$(status "$first" 'sum(it["taken"] for it in s["accounts"])')
mv teacher/course/lectures teacher/course/videos; rm teacher/course/draft.txt
for file in sheet plan; do echo "week 2" >"teacher/course/$file.txt"; done
publish
for name in "${students[@]}"; do [ "$name" = "$last" ] || check "$name"; done
taken=$(status "$first" "sum(it['taken'] for it in s['accounts']) - $before")
[ "$taken" -lt 10000 ] || wrong "the update has fetched $taken bytes"
at "$first" status | grep -q "both sides.*sheet" || wrong "status does not name the conflict"
run teacher stop; run "$last" node --background
check "$last"

echo "week 3: the teacher's machine restarts, and a student leaves the class"
run teacher node --background
comes is_listed
run "$first" unshare course; cp -r "$first/course" left
echo "week 3" >teacher/course/plan.txt; head -c "$((kib / 4))K" /dev/urandom >teacher/course/videos/3.mp4
publish
for name in "${students[@]:1}"; do check "$name"; done
shows "$first" '"kept":\[\]' && diff -r left "$first/course" || wrong "$first is still updated"
