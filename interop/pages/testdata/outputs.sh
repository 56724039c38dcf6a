# The clusters in which pages show the output of a command.

# running starts three brokers with the topic orders.
running() {
  understudy start --background --faults --brokers 3 --override default.replication.factor=3
  export UNDERSTUDY_CLUSTER=127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094
  understudy topic create orders --partitions 3
  seq 100 | understudy produce orders
}

kill_leader() {
  curl -sSf http://127.0.0.1:9091/faults -d '{"fault": "kill", "topic": "orders"}'
  until_printed 'is down' <<<'understudy doctor'
  until_printed '3 partitions are under-replicated' <<<'understudy explain --last'
}

failed_over() {
  running
  kill_leader
}

# following starts a source at kafka1:9094, and its standby.
following() {
  echo '127.0.0.1 localhost kafka1' >"$TMPDIR/hosts"
  mount --bind "$TMPDIR/hosts" /etc/hosts
  understudy start --background --data source --kafka 127.0.0.1:9094 --zookeeper 127.0.0.1:0 --page=false
  understudy topic create orders --partitions 3 -c kafka1:9094
  understudy start --background
  understudy standby follow kafka1:9094 --rate 50MB
  until_printed 'It lags by' <<<'understudy standby status'
}

tiered() {
  understudy start --background --tier ./tier
  understudy topic create events --set remote.storage.enable=true --set local.retention.ms=1000
  seq 1000 | understudy produce events
  until_printed ' 1000 1000 1000 ' <<<"understudy topic show events | tr -s ' '"
}

# grown starts four brokers, of which the last one has no replica.
grown() {
  understudy start --background --brokers 4
  kafka-topics --bootstrap-server localhost:9092 --create --topic orders --replica-assignment 1:2:3,2:3:1,3:1:2
}
