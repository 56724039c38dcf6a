// Package logformat checks the files of partition logs with Apache Kafka: its kafka-dump-log reads every record, index entry
// and producer snapshot, and its broker starts with the same damaged folders as ours.
package logformat
