package jute

// In an ensemble of ours that began with a clone or a backup, the data of CopyMarkPath begin with CopyMarkPrefix.
const (
	CopyMarkPath   = "/zookeeper"
	CopyMarkPrefix = "copy of "
)
