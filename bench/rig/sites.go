package rig

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
)

// Sites are a cluster and its standby. Each broker's address for clients belongs to a proxy, and so does its way to the
// standby. Node.Addr bypasses both.
type Sites struct {
	Source, Standby *fleet.Fleet
	Clients, Link   Proxies // by broker
	binary          string
}

// Proxies have one for each broker.
type Proxies []*Proxy

// Addrs lists their addresses.
func (p Proxies) Addrs() (addrs []string) {
	for _, one := range p {
		addrs = append(addrs, one.Addr)
	}
	return addrs
}

// Shut shuts each of them.
func (p Proxies) Shut() {
	for _, one := range p {
		one.Shut()
	}
}

// NewSites adds listeners to two fleets of one size that have not started, and leads the clients to the source. The proxies
// end with the context.
func NewSites(ctx context.Context, binary string, source, standby *fleet.Fleet, roundTrip time.Duration) (*Sites, error) {
	ports, err := port.Spare(3 * len(source.Brokers))
	if err != nil {
		return nil, err
	}
	s := &Sites{Source: source, Standby: standby, binary: binary}
	for i, node := range source.Brokers {
		address := func(j int) string { return fmt.Sprint("127.0.0.1:", ports[3*i+j]) }
		clients, link := &Proxy{Addr: address(0)}, &Proxy{Addr: address(1), server: address(2), delay: roundTrip / 2}
		s.Clients, s.Link = append(s.Clients, clients), append(s.Link, link)
		err = errors.Join(err, link.listen(ctx),
			listenBehind(node, clients, ",LINK://"+link.server, ",LINK://"+link.Addr), listenBehind(standby.Brokers[i], clients, "", ""))
	}
	return s, errors.Join(err, s.Lead(ctx, source))
}

func listenBehind(node *fleet.Node, clients *Proxy, more, moreAdvertised string) error {
	own := "PLAINTEXT://" + node.Addr + ",CLIENTS://"
	return errors.Join(node.Set("listeners", own+node.Second+more), node.Set("advertised.listeners", own+clients.Addr+moreAdvertised),
		node.Set("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,LINK:PLAINTEXT"))
}

// Lead breaks the connections of all clients, and passes their next ones on to a site.
func (s *Sites) Lead(ctx context.Context, site *fleet.Fleet) (err error) {
	s.Clients.Shut()
	for i, proxy := range s.Clients {
		proxy.server = site.Brokers[i].Second
		err = errors.Join(err, proxy.listen(ctx))
	}
	return err
}

// Hooks are the operator's commands of a switch, by flag. If one returns an error, the switch is killed.
type Hooks map[string]func() error

// Hooks returns those of an operator who makes no mistake.
func (s *Sites) Hooks(ctx context.Context) Hooks {
	return Hooks{
		"--fence":    func() error { s.Clients.Shut(); return nil },
		"--undo":     func() error { return s.Lead(ctx, s.Source) },
		"--redirect": func() error { return s.Lead(ctx, s.Standby) },
	}
}

// Command runs "understudy standby", and returns its stdout. An error has all that it has printed.
func (s *Sites) Command(ctx context.Context, hooks Hooks, args ...string) (string, error) {
	args = slices.Concat([]string{"standby"}, args, []string{"--cluster", strings.Join(s.Standby.Bootstrap(), ",")})
	for flag := range hooks {
		args = append(args, flag, "echo "+flag+" >&3; read done <&4")
	}
	calls, calling, err := os.Pipe()
	if err != nil {
		return "", err
	}
	defer calls.Close()
	answers, answering, err := os.Pipe()
	if err != nil {
		return "", errors.Join(err, calling.Close())
	}
	var stdout, stderr strings.Builder
	command := exec.CommandContext(ctx, s.binary, args...)
	command.Stdout, command.Stderr, command.ExtraFiles = &stdout, &stderr, []*os.File{calling, answers}
	started := command.Start()
	err = errors.Join(started, calling.Close(), answers.Close())
	for lines := bufio.NewScanner(calls); err == nil && lines.Scan(); {
		if err = hooks[lines.Text()](); err == nil {
			_, err = fmt.Fprintln(answering)
		} else {
			err = errors.Join(err, command.Process.Kill())
		}
	}
	if answering.Close(); started == nil {
		err = errors.Join(err, command.Wait())
	}
	if err != nil {
		err = fmt.Errorf("standby %s: %w\n%s%s", args[1], err, &stdout, &stderr)
	}
	return stdout.String(), err
}
