// Package tools runs generated command lines and files through Apache's tools and through understudy's, each on a
// cluster of its own. It compares the exit statuses, the output, and the state of the clusters afterwards.
//
// The calls are valid ones with one mistake each: something is empty, missing, repeated, contradictory, mistyped or
// out of range.
package tools
