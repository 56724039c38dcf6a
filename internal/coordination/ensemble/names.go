package ensemble

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
)

// IsLate reports whether listening on an address has failed because its name is not known yet, or still leads
// to another machine. That is usual in the first seconds of a container.
func IsLate(address string, err error) bool {
	return net.ParseIP(transport.HostOf(address)) == nil && !errors.Is(err, syscall.EADDRINUSE) &&
		(errors.As(err, new(*net.DNSError)) || errors.Is(err, syscall.EADDRNOTAVAIL))
}

// connect opens the ports that come after the start.
func (m *Member) connect(awaitsName bool) {
	if awaitsName {
		listener := m.awaitListener()
		if listener == nil {
			return
		}
		m.transport.ServeAt(eachListener(listener)...)
		m.transport.Start()
		m.events.Put(func(l *loop) { m.awaitsName, l.recovery.since = false, l.now })
	}
	if !m.members.alone() && !m.config.OnAllInterfaces && m.config.Listener == nil {
		m.transport.Go(m.listenBeyondLoopback)
	}
	m.followQuorumPorts()
}

// awaitListener returns nil if the member stops. While its name does not exist, the member dials the others. It must not
// while the name leads to another machine, because it may be a clone of that.
func (m *Member) awaitListener() net.Listener {
	for attempt := 0; m.pause(portRetry); attempt++ {
		listener, err := m.listenAtAll()
		if err == nil {
			return listener
		}
		if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.IsNotFound {
			m.transport.Start()
		}
		if attempt%10 == 0 {
			m.logger.Warn("this member cannot listen on its own name yet", "error", err,
				"hint", fmt.Sprintf("check server.%d, or set quorumListenOnAllIPs=true", roster.NumberOf(m.config.ID)))
		}
	}
	return nil
}

// pause returns false if the member stops.
func (m *Member) pause(length time.Duration) bool {
	select {
	case <-time.After(length):
		return true
	case <-m.stopping:
		return false
	}
}

// listenBeyondLoopback also listens where the others reach this machine, if its own name is a loopback address
// only here. Debian and Ubuntu have "127.0.1.1 HOSTNAME" in /etc/hosts.
func (m *Member) listenBeyondLoopback(ctx context.Context) {
	own := m.config.Peers[m.config.ID]
	var others []string
	for _, id := range m.members.others() {
		others = append(others, m.members.address(id))
	}
	routes, err := BeyondLoopback(ctx, own, others)
	for err != nil && len(routes) == 0 && m.pause(portRetry) {
		routes, err = BeyondLoopback(ctx, own, others)
	}
	for _, host := range routes {
		address := net.JoinHostPort(host, portOf(m.Addr()))
		listener, err := net.Listen("tcp", address)
		if err == nil {
			m.transport.ServeAt(listener)
		}
		m.logger.Warn("this member's own name is a loopback address, which the others cannot reach", "name", transport.HostOf(own),
			"alsoListensOn", address, "error", err, "hint", "correct /etc/hosts, or set quorumListenOnAllIPs=true")
	}
}

// BeyondLoopback returns the addresses from which this machine reaches other members, if the name in own is a
// loopback address and theirs are not. It sends nothing to them. An error means that a name or a route is unknown.
func BeyondLoopback(ctx context.Context, own string, others []string) (routes []string, failed error) {
	host := transport.HostOf(own)
	if host == "" || host == "localhost" || net.ParseIP(host) != nil {
		return nil, nil
	}
	found, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil || !slices.ContainsFunc(found, net.IP.IsLoopback) {
		return nil, err
	}
	for _, other := range others {
		if !transport.Reachable(other) {
			continue
		}
		conn, err := new(net.Dialer).DialContext(ctx, "udp", other)
		if err != nil {
			failed = err
			continue
		}
		if from, ok := conn.LocalAddr().(*net.UDPAddr); ok && !from.IP.IsLoopback() && !slices.Contains(routes, from.IP.String()) {
			routes = append(routes, from.IP.String())
		}
		_ = conn.Close()
	}
	return routes, failed
}
