# The cluster of cluster.sh with TLS, logins, ACLs, quotas, tiered storage, transactions and service addresses.
for i in 1 2 3; do echo "10.0.0.10$i kafka$i"; done >>/etc/hosts
install -d -o understudy /run/tier
mkdir /run/keys /run/secured
(
  cd /run/keys
  key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
  openssl req -x509 $key -subj /CN=ca -keyout ca.key -out ca.pem
  echo "subjectAltName=$(echo DNS:{host,kafka}{1,2,3} | tr ' ' ,)" >names
  for name in server admin; do
    openssl req $key -subj /CN=$name -keyout $name.key | openssl x509 -req -CA ca.pem -CAkey ca.key -extfile names -out $name.crt
    cat $name.key $name.crt >$name.pem
  done
) 2>"$TMPDIR/server.openssl.log"
cat >/run/keys/ensemble.properties <<'END'
zookeeper.connect=host1:2181,host2:2181,host3:2181
zookeeper.client.secure=true
zookeeper.ssl.keyStore.location=/run/keys/admin.pem
zookeeper.ssl.trustStore.location=/run/keys/ca.pem
END
cat >/run/keys/client.properties <<'END'
security.protocol=SASL_SSL
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin";
ssl.truststore.type=PEM
ssl.truststore.location=/run/keys/ca.pem
END
cat /run/keys/{client,ensemble}.properties - <<<bootstrap.servers=kafka1:9092,kafka2:9092,kafka3:9092 >/run/keys/profile.properties
chmod -R a+rX /run/keys
chown understudy /run/keys/*.pem
chmod 600 /run/keys/*.pem

on 1 2 3 <<'COMMANDS'
sed -i s/^clientPort/secureClientPort/ zoo.cfg
printf '%s\n' sslQuorum=true ssl.{,quorum.}keyStore.location=/run/keys/server.pem ssl.{,quorum.}trustStore.location=/run/keys/ca.pem \
  X509AuthenticationProvider.superUser=CN=admin >>zoo.cfg
sed -i /^listeners/d server.properties
cat >>server.properties <<END
listeners=INSIDE://host$MACHINE:9093,CLIENTS://10.0.0.10$MACHINE:9092
advertised.listeners=INSIDE://host$MACHINE:9093,CLIENTS://kafka$MACHINE:9092
listener.security.protocol.map=INSIDE:SSL,CLIENTS:SASL_SSL
inter.broker.listener.name=INSIDE
understudy.service.address.listener=CLIENTS
ssl.keystore.type=PEM
ssl.keystore.location=/run/keys/server.pem
ssl.truststore.type=PEM
ssl.truststore.location=/run/keys/ca.pem
listener.name.inside.ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="admin";
authorizer.class.name=kafka.security.authorizer.AclAuthorizer
super.users=User:CN=server;User:admin
zookeeper.ssl.client.enable=true
zookeeper.ssl.keystore.location=/run/keys/server.pem
zookeeper.ssl.truststore.location=/run/keys/ca.pem
zookeeper.set.acl=true
transaction.state.log.num.partitions=3
remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager
rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage
rsm.config.storage.root=/run/tier
rlmm.config.remote.log.metadata.topic.num.partitions=3
remote.log.manager.task.interval.ms=500
log.retention.check.interval.ms=1000
log.initial.task.delay.ms=1000
END
COMMANDS
export CAPABILITIES=+net_admin,+net_raw
for name in understudy kafka-{topics,acls,configs,producer-perf-test}; do install "$TESTDATA/secured" /run/secured/$name; done
export PATH=/run/secured:$PATH
writer=/run/secured/understudy

# A broker that stops leaves the service addresses of others on its machine until they expire. Until then, they refuse its clients.
stands_in_for_none() { ! ip -o address | grep ' 10\.0\.0\.10[23]/'; }

# The ledger is a tiered topic, to which a user with ACLs and a quota writes in transactions.
entries=0
create_ledger() {
  understudy topic create ledger --partitions 1 --replicas 3 \
    --set remote.storage.enable=true --set segment.ms=500 --set local.retention.ms=1 --set retention.ms=-1
  kafka-configs --bootstrap-server host1:9092 --alter --entity-type users --entity-name alice --add-config 'SCRAM-SHA-512=[password=alice]'
  kafka-configs --bootstrap-server host1:9092 --alter --entity-type users --entity-name alice --add-config producer_byte_rate=100000
  kafka-acls --bootstrap-server host1:9092 --add --allow-principal User:alice --producer --topic ledger --transactional-id alice
}
set_up_ledger() { create_ledger && write_ledger && eventually is_tiered; }
write_ledger() {
  entries=$((entries + 1))
  eventually write_entry && eventually has_entries
}
write_entry() {
  kcat -b kafka1:9092,kafka2:9092,kafka3:9092 -P -t ledger -m 20 -X transactional.id=alice -X security.protocol=SASL_SSL \
    -X ssl.ca.location=/run/keys/ca.pem -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=alice -X sasl.password=alice <<<$entries
}
has_entries() { diff <(understudy consume ledger --committed --to-end | uniq) <(seq $entries); }
# is_tiered reports whether all entries have left this machine's disk.
is_tiered() {
  local dump
  dump=$(understudy tool kafka-dump-log --print-data-log --files /var/lib/understudy/broker/ledger-0) && ! grep payload <<<"$dump"
}
check_ledger() {
  eventually has_entries && eventually understudy tier claim && write_ledger && eventually is_tiered
}
create_internal_topics() {
  understudy topic create __transaction_state --partitions 3 --replicas 3 --set cleanup.policy=compact
  understudy topic create __remote_log_metadata --partitions 3 --replicas 3 --set retention.ms=-1
}
create_other_topics() { create_ledger; }
