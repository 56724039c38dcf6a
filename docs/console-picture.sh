#!/usr/bin/env bash
# Makes docs/console.png: the console of three brokers under load, after one was killed. Needs Chromium and curl.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT
go build -o "$work/understudy" ./cmd/understudy
PATH=$work:$PATH

mkfifo "$work/ready"
understudy start --brokers 3 --faults --kafka 127.0.0.1:0 --zookeeper 127.0.0.1:0 --data "$work/data" \
  --override offsets.topic.num.partitions=3 >"$work/ready" 2>"$work/log" &
exec 3<"$work/ready"
read -r ready <&3
field() { grep -o "$1=[^ ]*" <<<"$ready" | cut -d= -f2; }
UNDERSTUDY_CLUSTER=$(field kafka)
export UNDERSTUDY_CLUSTER
faults=$(field faults)
console=${faults%faults}

for topic in orders payments; do
  understudy topic create $topic --partitions 6 --replicas 3
  while seq $((200 + RANDOM % 100)); do sleep 0.5; done | understudy produce $topic &
done
understudy consume orders --group billing >/dev/null &

# The console samples its charts only while a page is open.
watch() { for _ in $(seq "$1"); do curl -sf "$console" >/dev/null; sleep 1; done; }
watch 30
curl -sf "$faults" -d '{"fault": "kill", "broker": 2}' >/dev/null
watch 12
chromium --headless --no-sandbox --disable-gpu --disable-background-networking --hide-scrollbars --user-data-dir="$work/browser" \
  --window-size=1200,700 --screenshot=docs/console.png "$console" 2>"$work/browser.log"
