package rig

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"understudy/internal/tools/fleet"
)

// Distance delays each packet between the servers, and loses a share of them, until the returned function is
// called. Not every kernel has netem, so the packets pass through this process, by a TUN device for each server.
func (n *Network) Distance(ctx context.Context, nodes fleet.Nodes, delay time.Duration, loss float64) (end func(), err error) {
	devices := map[netip.Addr]*os.File{}
	var running sync.WaitGroup
	end = func() {
		for _, device := range devices {
			_ = device.Close() // its routes go with it
		}
		running.Wait()
	}
	var routes []string
	for _, node := range nodes {
		space, host := n.place(node)
		name := n.ports[node.Name] + "t"
		device, err := openTUN(name)
		if err == nil {
			devices[netip.MustParseAddr(host)] = device
			err = commands(ctx, "ip link set "+name+" netns "+space, "ip -n "+space+" link set "+name+" up")
		}
		if err != nil {
			end()
			return nil, err
		}
		for _, other := range nodes {
			if _, to := n.place(other); other != node {
				routes = append(routes, fmt.Sprintf("ip -n %s route add %s/32 dev %s src %s", space, to, name, host))
			}
		}
	}
	for _, device := range devices {
		travelling := make(chan packet, 1<<16)
		running.Go(func() { depart(device, travelling, delay, loss) })
		running.Go(func() { arrive(travelling, devices) })
	}
	if err := commands(ctx, routes...); err != nil {
		end()
		return nil, err
	}
	return end, nil
}

func depart(device *os.File, travelling chan<- packet, delay time.Duration, loss float64) {
	defer close(travelling)
	for {
		bytes := make([]byte, 1500)
		length, err := device.Read(bytes)
		if err != nil {
			return
		}
		if isIPv4 := length >= 20 && bytes[0]>>4 == 4; isIPv4 && rand.Float64() >= loss {
			travelling <- packet{bytes[:length], time.Now().Add(delay)}
		}
	}
}

func arrive(travelling <-chan packet, devices map[netip.Addr]*os.File) {
	for p := range travelling {
		time.Sleep(time.Until(p.due))
		if device := devices[netip.AddrFrom4([4]byte(p.bytes[16:20]))]; device != nil {
			_, _ = device.Write(p.bytes) // one more loss
		}
	}
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	descriptor, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(descriptor, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(fmt.Errorf("create %s: %w", name, err), unix.Close(descriptor))
	}
	return os.NewFile(uintptr(descriptor), name), nil
}
