// Package release holds the version of understudy that this process runs, so that its servers can report it.
package release

// Unknown is shown for a server that does not report a version.
const Unknown = "unknown"

// Version is set by the program before anything starts. It stays Unknown in programs that use the library.
var Version = Unknown
