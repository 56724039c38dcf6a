"""batches.py SERVERS TOPIC CHECKPOINT JARS: prints how many new records Spark reads, ten offsets at a time."""

import glob
import sys

from pyspark.sql import SparkSession

servers, topic, checkpoint, pattern = sys.argv[1:]
jars = ",".join(glob.glob(pattern))
settings = {"spark.jars": jars, "spark.ui.enabled": "false", "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1"}
session = SparkSession.builder.master("local[1]").config(map=settings).getOrCreate()
options = {"kafka.bootstrap.servers": servers, "subscribe": topic, "startingOffsets": "earliest", "maxOffsetsPerTrigger": "10"}
records = session.readStream.load(format="kafka", **options)
query = records.writeStream.trigger(availableNow=True).start(format="noop", checkpointLocation=checkpoint)
query.awaitTermination()
print(sum(batch.numInputRows for batch in query.recentProgress))
