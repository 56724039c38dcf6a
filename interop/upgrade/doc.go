// Package upgrade replaces the servers of an earlier commit by today's under load, returns, and upgrades again. It
// builds the earlier program from git's history, so it needs a whole clone.
package upgrade
