package zkclient

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

const defaultPort = "2181"

// parseServers reads a connection string: addresses, separated by commas, and an optional chroot.
// It returns the chroot without a slash at the end.
func parseServers(text string) (servers []string, chroot string, err error) {
	list := text
	if slash := strings.IndexByte(text, '/'); slash >= 0 {
		list, chroot = text[:slash], strings.TrimRight(text[slash:], "/")
	}
	if strings.Contains(chroot, "//") {
		return nil, "", fmt.Errorf("zookeeper connection string %q: the chroot has an empty component", text)
	}
	for server := range strings.SplitSeq(list, ",") {
		if server = strings.TrimSpace(server); server == "" {
			continue
		}
		addr, err := withPort(server)
		if err != nil {
			return nil, "", fmt.Errorf("zookeeper connection string %q: %w", text, err)
		}
		servers = append(servers, addr)
	}
	if len(servers) == 0 {
		return nil, "", fmt.Errorf("zookeeper connection string %q names no server; it should look like host:2181,host:2181/chroot", text)
	}
	return servers, chroot, nil
}

func withPort(server string) (string, error) {
	if strings.Count(server, ":") > 1 && !strings.HasPrefix(server, "[") {
		return net.JoinHostPort(splitBareIPv6(server)), nil
	}
	if !strings.Contains(strings.TrimLeft(server, "[0123456789abcdefABCDEF:.%"), ":") && strings.HasSuffix(server, "]") {
		return server + ":" + defaultPort, nil
	}
	if !strings.Contains(server, ":") {
		return server + ":" + defaultPort, nil
	}
	if _, _, err := net.SplitHostPort(server); err != nil {
		return "", err
	}
	return server, nil
}

// splitBareIPv6 reads an address without brackets. Apache's client always takes the last group for the port. Here
// that needs to leave an address, and a short group belongs to the address if it can.
func splitBareIPv6(server string) (host, port string) {
	isAddress := func(text string) bool {
		_, err := netip.ParseAddr(text)
		return err == nil
	}
	colon := strings.LastIndexByte(server, ':')
	host, port = server[:colon], server[colon+1:]
	_, err := strconv.ParseUint(port, 10, 16)
	if err != nil || !isAddress(host) || (len(port) < len(defaultPort) && isAddress(server)) {
		return server, defaultPort
	}
	return host, port
}

// fullPath is the server's name of path.
func fullPath(chroot, path string) string {
	switch {
	case chroot == "":
		return path
	case path == "/":
		return chroot
	}
	return chroot + path
}

// stripChroot is the inverse of fullPath.
func stripChroot(chroot, path string) (string, error) {
	rest, ok := strings.CutPrefix(path, chroot)
	switch {
	case ok && rest == "" && chroot != "":
		return "/", nil
	case ok && (chroot == "" || rest[0] == '/'):
		return rest, nil
	}
	return "", fmt.Errorf("the server names the path %q, which is outside of the chroot %q", path, chroot)
}
