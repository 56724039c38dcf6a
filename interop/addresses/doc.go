// Package addresses tests service addresses with Linux's network, and the recipe for HAProxy. Each test makes its own
// network namespaces, and needs root.
package addresses
