"""to_end.py SERVERS TOPIC: prints how many records librdkafka reads until its position is the partition's end."""

import sys

from confluent_kafka import Consumer, TopicPartition

consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": "to-end", "enable.auto.commit": False})
first = TopicPartition(sys.argv[2], 0, 0)
consumer.assign([first])
_, end = consumer.get_watermark_offsets(first)
count = 0
while consumer.position([first])[0].offset < end:
    count += len(consumer.consume(timeout=1))
print(count)
