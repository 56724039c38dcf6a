# The accidents of the page, and the checks after its remedies.
. "$TESTDATA/cluster.sh"
start_all

kill_all() { on 1 2 3 <<<'systemctl kill understudy-coordinator understudy-broker'; }
lose() { on "${@:2}" <<<"rm -r /var/lib/understudy/$1"; }
replace_coordinators() {
  lose coordinator "$@"
  on "$@" <<<'cd /var/lib/understudy; install -d -o understudy coordinator; echo "$MACHINE" >coordinator/myid'
}

# The page's doctor has to see the damage, so the broker restarts only afterwards. It then leads orders-0, and reads it.
damage_orders() {
  printf X | dd of=/var/lib/understudy/broker/orders-0/00000000000000000000.log bs=1 seek=30 conv=notrunc status=none
}
check_repair() {
  broker restart 1
  in_sync
  understudy partition elect
  eventually check_orders
  eventually understudy doctor /var/lib/understudy/broker
}

fill_disks() {
  on 1 2 3 <<<'mount -o remount,size=100m /var'
  understudy topic create clicks --set segment.bytes=2000000
  kafka-producer-perf-test --topic clicks --num-records 1000 --record-size 100000 --throughput 300 \
    --producer-props bootstrap.servers=host1:9092 acks=all >"$TMPDIR/server.producer.log" 2>&1 &
  local producer=$!
  eventually most_are_full
  kill -KILL $producer
}
# Two full disks stop the producer, so the third may never fill.
most_are_full() { [ "$(grep -l 'disk is full; producers' "$TMPDIR"/server.broker?.log | wc -l)" -ge 2 ]; }
has_room() { understudy produce clicks <<<again; }
remove_clicks() {
  understudy topic delete clicks
  on 1 2 3 <<<'mount -o remount,size=1g /var'
  in_sync
}

# The backup lacks a topic, and has a retention that would delete all orders right after the next start.
back_up_and_continue() {
  on 1 2 3 <<<'echo log.initial.task.delay.ms=86400000 >>/etc/understudy/server.properties' # not before that start
  broker restart 1 2 3
  in_sync
  understudy consume orders --group readers --number $orders
  read_orders=$orders
  understudy config set topic/orders retention.ms=1
  understudy znode --zookeeper host1:2181 backup "$TMPDIR/ensemble"
  understudy config unset topic/orders retention.ms
  on 1 2 3 <<<'cp "$TMPDIR/ensemble" /var/backups'
  on 1 2 3 <<<'printf "%s=100\n" log.initial.task.delay.ms log.retention.check.interval.ms >>/etc/understudy/server.properties'
  write_orders
  has orders $(seq $orders)
  understudy topic create payments --partitions 3
  understudy produce payments <<<paid
}
check_payments() { has payments paid; }
check_group() {
  diff <(understudy consume orders --group readers --number $((orders - read_orders)) | sort -n) <(seq $((read_orders + 1)) $orders)
}

lose_last_in_sync() {
  kafka-topics --bootstrap-server host1:9092 --create --topic events --replica-assignment 3:2 --config min.insync.replicas=1
  understudy produce events <<<early
  broker stop 2
  understudy produce events <<<late
  broker stop 3
  broker start 2
}
send_kept_events() {
  on 3 <<<'understudy tool kafka-dump-log --json --files /var/lib/understudy/broker/events-0/truncated-* | understudy produce events --json'
}
