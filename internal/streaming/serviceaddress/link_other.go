//go:build !linux

package serviceaddress

import (
	"errors"
	"net/netip"
	"os/exec"
)

func findLink(netip.Addr, bool) (link, error) {
	return nil, errors.New("service addresses need Linux: remove the key")
}

func cancelWithChildren(*exec.Cmd) {}
