// Package seam combines our servers with Apache's: our brokers on an Apache ZooKeeper ensemble,
// Apache Kafka brokers on ours, clusters of both kinds of broker, and both kinds in turn in the
// same data directories. Every test checks that no acknowledged record was lost, duplicated or
// reordered, and that the combination under test did occur.
//
// UNDERSTUDY_SEAM_LOG=debug and UNDERSTUDY_SEAM_KEEP=DIR keep the whole log of each server.
package seam
