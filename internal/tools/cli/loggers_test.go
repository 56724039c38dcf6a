package cli

import "testing"

func TestKafkaConfigsChangesLogLevels(t *testing.T) {
	s := newStage(t, 1)
	const tool = "kafka-configs --broker-logger 1 "
	s.expect(tool+"--alter --add-config root=WARN,kafka.log=DEBUG", "Completed updating config for broker-logger 1")
	s.expect(tool+"--describe", "kafka.log.LogCleaner=DEBUG sensitive=false")
	s.expect(tool+"--alter --delete-config kafka.log", "Completed")
	s.expect("kafka-configs --entity-type broker-loggers --entity-name 1 --describe", "kafka.log.LogCleaner=WARN")
}
