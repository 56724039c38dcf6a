// Package witness does the I/O of package health: it pings other brokers, and exchanges reports with the ensemble. It
// also tells the operator of brokers that take no new connections (connections.go).
package witness
