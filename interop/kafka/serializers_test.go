package kafka

import (
	"testing"

	"understudy/internal/checks/foreign"
)

func TestRecordsOfConfluentsSerializers(t *testing.T) {
	python := foreign.Python(t, "confluent-kafka[avro,protobuf,json]==2.16.1")
	script(t, "", python, "confluent_serializers.py", program)
}
