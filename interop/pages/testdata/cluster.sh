# Three machines with the package and the files of operations.md: this one, host1, and two more.
# Each has its own network and /var. They share the rest.
mount -t tmpfs tmpfs /run
mkdir /run/programs /run/written /run/work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/written,workdir=/run/work /etc
printf '127.0.0.1 localhost\n10.0.0.1 host1\n10.0.0.2 host2\n10.0.0.3 host3\n' >/etc/hosts
echo 'understudy:x:9092:9092::/:/bin/false' >>/etc/passwd
echo 'understudy:x:9092:' >>/etc/group
mkdir -p /etc/understudy

built=$(type -P understudy)
install_program() { install "${1:-$built}" /run/programs/understudy; }
install_program
install "$TESTDATA"/programs/* /run/programs
cp "$TESTDATA/commands.sh" /run # the machines hide a clone below /var
export PATH=/run/programs:$PATH MACHINE=1 FILES=$PWD UNDERSTUDY_CLUSTER=host1:9092

ip link add bridge type bridge
ip address add 10.0.0.1/24 dev bridge
ip link set bridge up
echo $$ >"$TMPDIR/host1"
for i in 2 3; do
  unshare --net --mount sleep infinity &
  echo $! >"$TMPDIR/host$i"
  until [ "$(cat /proc/$!/comm)" = sleep ]; do sleep 0.01; done
  ip link add "to$i" type veth peer name eth0 netns $!
  ip link set "to$i" master bridge up
  ssh "host$i" "ip link set lo up; ip address add 10.0.0.$i/24 dev eth0; ip link set eth0 up"
done

# on runs its input on some machines at the same time.
on() {
  local commands ids=() i
  commands=$(cat)
  for i; do
    ssh "host$i" ". /run/commands.sh; $commands" &
    ids+=($!)
  done
  for i in "${ids[@]}"; do wait "$i"; done
}
on 1 2 3 <<'COMMANDS'
  mount -t tmpfs -o size=1g tmpfs /var
  mount -t tmpfs -o mode=755 tmpfs /etc/understudy
  cp "$FILES"/{zoo.cfg,server.properties} /etc/understudy
  chmod 644 /etc/understudy/*
  sed -i "s/^broker.id=1/broker.id=$MACHINE/; s|//host1:|//host$MACHINE:|" /etc/understudy/server.properties
  mkdir /var/backups
  install -d -m 750 -o understudy /var/lib/understudy{,/broker,/coordinator}
  echo "$MACHINE" >/var/lib/understudy/coordinator/myid
COMMANDS

broker() { on "${@:2}" <<<"systemctl $1 understudy-broker"; }
stop_all() {
  broker stop 1 2 3
  on 1 2 3 <<<'systemctl stop understudy-coordinator'
}
start_all() {
  on 1 2 3 <<<'systemctl start understudy-coordinator understudy-broker'
  in_sync
}
in_sync() {
  eventually lists_none --unavailable-partitions && eventually lists_none --under-replicated-partitions && eventually stands_in_for_none
}
lists_none() {
  local listed
  listed=$(kafka-topics --bootstrap-server host1:9092 --describe "$1") && echo -n "$listed" && [ -z "$listed" ]
}

# has reports whether a topic has exactly these values.
has() { diff <(understudy consume "$1" --to-end | sort) <(printf '%s\n' "${@:2}" | sort); }

# write_orders adds a record to each partition of orders, and check_orders finds all of them.
orders=0 writer=$built
write_orders() {
  [ $orders != 0 ] || kafka-topics --bootstrap-server host1:9092 --create --topic orders --replica-assignment 1:2:3,2:3:1,3:1:2
  [ $orders != 0 ] || set_up_ledger
  write_ledger
  local partition
  for partition in 0 1 2; do
    orders=$((orders + 1))
    "$writer" produce orders --json <<<"{\"partition\": $partition, \"value\": \"$orders\"}"
  done
}
check_orders() { has orders $(seq $orders) && check_ledger; }

# These have work only on the cluster of everything.sh.
stands_in_for_none() { :; }
set_up_ledger() { :; }
write_ledger() { :; }
check_ledger() { :; }
create_internal_topics() { :; }
create_other_topics() { :; }
[ -z "${EVERYTHING:-}" ] || . "$TESTDATA/everything.sh"
