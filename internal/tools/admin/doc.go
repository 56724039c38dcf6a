// Package admin asks any cluster, of understudy's or Apache's servers, about its topics, groups, settings
// and znodes, and changes them. It is for the command line and the console.
//
// A Connection says how to reach a cluster, and as which user. Its Connect returns a Client, which the
// functions take. They return data, and the errors have the cluster's own text. They print nothing, and keep
// nothing between two calls.
package admin
