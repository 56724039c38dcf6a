"""Produces and consumes in a group as with brokers from before Kafka 0.11: kafka-python."""
import sys

from kafka import KafkaConsumer, KafkaProducer

bootstrap, topic = sys.argv[1].split(","), sys.argv[2]
versions = [(0, 8, 1), (0, 8, 2), (0, 9), (0, 10, 0), (0, 10, 2)]
start = 1_700_000_000_000
written = {}
for version in versions:
    for codec in None, "gzip":
        producer = KafkaProducer(bootstrap_servers=bootstrap, api_version=version, acks="all", compression_type=codec, linger_ms=5)
        futures = [producer.send(topic, key=b"%d" % i, value=b"%r %r line %d" % (version, codec, i), partition=0, timestamp_ms=start + i) for i in range(100)]
        producer.flush(60)
        for i, future in enumerate(futures):
            # Message format 0 has no timestamps.
            written[future.get(timeout=30).offset] = (b"%d" % i, b"%r %r line %d" % (version, codec, i), start + i if version >= (0, 10) else -1)
        producer.close()
assert sorted(written) == list(range(len(versions) * 200)), "offsets are missing or repeated"

for version in versions:
    read = {}
    for limit in 300, len(written):  # the second consumer continues where the first one has committed
        consumer = KafkaConsumer(topic, bootstrap_servers=bootstrap, api_version=version, group_id="%s-%s" % (topic, version), auto_offset_reset="earliest",
                                 enable_auto_commit=False, consumer_timeout_ms=60000)
        for record in consumer:
            assert record.offset not in read, f"offset {record.offset} was read twice"
            read[record.offset] = (record.key, record.value, record.timestamp if version >= (0, 10) else written[record.offset][2])
            if len(read) == limit:
                break
        assert len(read) == limit, f"{version} read {len(read)} of {limit} records, with the partitions {consumer.assignment()}"
        consumer.commit()
        consumer.close()
    assert read == written, f"{version} read something else than was written"
print("kafka-python is content:", len(written), "records")
