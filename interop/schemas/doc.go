// Package schemas tests the schema registry with other people's clients: Confluent's for Python, JavaScript and Go,
// KafkaJS's and franz-go's. It has only tests.
package schemas
