// Package cli has understudy's commands for any cluster, of its own or Apache's servers: topic, group and
// the others, with tables and JSON. They ask the cluster with the functions of package admin, which return
// data. consume, produce and znode print and read as Apache's tools do, with the code of package tools.
package cli
