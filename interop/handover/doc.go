// Package handover restarts brokers and moves leaders while other people's producers write without idempotence.
package handover
