//go:build !linux

package serviceaddress

import (
	"errors"
	"net/netip"
	"os/exec"
	"syscall"
)

func findLink(netip.Addr, bool) (link, error) {
	return nil, errors.New("service addresses need Linux: remove the key")
}

func checkCapabilities() error { return nil }

// BindAhead needs Linux.
func BindAhead(_, _ string, _ syscall.RawConn) error { return errors.ErrUnsupported }

func cancelWithChildren(*exec.Cmd) {}
