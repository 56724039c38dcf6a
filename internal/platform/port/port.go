// Package port opens the TCP ports that servers listen on. If a port cannot be opened, the error
// says what to do.
package port

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strconv"
	"strings"
	"syscall"
)

// Max is the highest port.
const Max = 65535

// Listen listens on an address, host:port. Port 0 chooses a free port, and the host Localhost
// both loopback addresses. setting is the key or flag that the address comes from; errors name it.
func Listen(setting, address string) (net.Listener, error) {
	return ListenWith(net.ListenConfig{}, setting, address)
}

// ListenWith is Listen with options for the socket.
func ListenWith(config net.ListenConfig, setting, address string) (net.Listener, error) {
	host, number, err := Split(setting, address)
	if err != nil {
		return nil, err
	}
	var listener net.Listener
	if strings.EqualFold(host, Localhost) {
		listener, err = listenLocal(config, number)
	} else {
		listener, err = config.Listen(context.Background(), "tcp", address)
	}
	if err != nil {
		return nil, explain(setting, address, err)
	}
	return listener, nil
}

// Check returns an error if Listen would fail now. Call it before startup changes anything, to find
// the most likely mistake early. Another process can still take the port afterwards.
func Check(setting, address string) error {
	listener, err := Listen(setting, address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// Collide reports whether one process cannot listen on both addresses. The system decides that on a free port, so it does
// not matter whether a server has theirs.
func Collide(one, other string) bool {
	host, number, err := Split("", one)
	otherHost, otherNumber, otherErr := Split("", other)
	if err != nil || otherErr != nil || number == 0 || number != otherNumber {
		return false
	}
	listener, err := Listen("", net.JoinHostPort(host, "0"))
	if err != nil {
		return false
	}
	defer listener.Close()
	free := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	return errors.Is(Check("", net.JoinHostPort(otherHost, free)), syscall.EADDRINUSE)
}

// Split splits an address into host and port, and checks the port.
func Split(setting, address string) (host string, number int, err error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, fmt.Errorf("%s: %q is not host:port (an IPv6 host stands in brackets)", setting, address)
	}
	number, err = strconv.Atoi(text)
	if err != nil || number < 0 || number > Max {
		return "", 0, fmt.Errorf("%s: %q has no port from 0 to %d", setting, address, Max)
	}
	return host, number, nil
}

func explain(setting, address string, err error) error {
	var lookup *net.DNSError
	remedy := "change " + setting
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		remedy = "stop the server that has it or change " + setting
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		remedy = "this machine does not have that address: change " + setting
	case errors.Is(err, fs.ErrPermission):
		remedy = "ports below 1024 need privileges: change " + setting
	case errors.As(err, &lookup):
		remedy = "the name is not known here: change " + setting
	}
	return fmt.Errorf("%s: cannot listen on %s: %w; %s", setting, address, err, remedy)
}
