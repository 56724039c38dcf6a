package serviceaddress

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// answerWait is how long another machine gets to say that it has an address.
const answerWait = 200 * time.Millisecond

var errMachinesOwn = errors.New("it is one of this machine's own addresses: choose a free one, or remove it from the machine's configuration")

// device is a link of Linux. It has a name, because an interface that is created again gets another index.
type device struct {
	name   string
	prefix netip.Prefix
}

// findLink returns the interface in whose subnet an address is. A command can also route one from outside all subnets.
func findLink(ip netip.Addr, routed bool) (link, error) {
	addresses, err := addressesBeside(ip)
	if err != nil {
		return nil, err
	}
	best := device{"lo", netip.PrefixFrom(ip, 0).Masked()}
	for _, a := range addresses {
		if prefix := prefixOf(a); prefix.Contains(ip) && !prefix.IsSingleIP() && prefix.Bits() > best.prefix.Bits() {
			found, err := net.InterfaceByIndex(a.LinkIndex)
			if err != nil {
				return nil, err
			}
			best = device{found.Name, prefix.Masked()}
		}
	}
	switch {
	case best.prefix.Bits() == 0 && !routed:
		return nil, errors.New("it is in no subnet of this machine: choose one that is, or set understudy.service.address.command")
	case ip == best.prefix.Addr() || ip.Is4() && !best.prefix.Contains(ip.Next()):
		return nil, fmt.Errorf("it is reserved in %s: choose another one", best.prefix)
	}
	return best, nil
}

func checkCapabilities() error {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return fmt.Errorf("read the capabilities: %w", err)
	}
	if needed := uint32(1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW); sets[0].Effective&needed != needed {
		return errors.New("the broker needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW: under systemd, install the drop-in service-address.conf")
	}
	return nil
}

// addressesBeside returns the machine's addresses, or errMachinesOwn if it has ip, and not from a broker.
func addressesBeside(ip netip.Addr) ([]netlink.Addr, error) {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // any change of an address interrupts it
		return nil, fmt.Errorf("list the machine's addresses: %w", err)
	}
	for _, a := range addresses {
		if prefixOf(a).Addr() == ip && isMachinesOwn(a) {
			return nil, errMachinesOwn
		}
	}
	return addresses, nil
}

func isMachinesOwn(a netlink.Addr) bool { return uint32(a.ValidLft) > uint32(ownLifetime/time.Second) }

func prefixOf(a netlink.Addr) netip.Prefix {
	prefix, _ := netip.ParsePrefix(a.IPNet.String()) // an invalid one contains nothing
	return prefix
}

func (d device) subnet() netip.Prefix { return d.prefix }

// renew keeps the machine from choosing the address as a source: such a connection could not be reset after the address
// has moved. So it has no preferred lifetime. For connections to the address itself, that is not enough. It has to be
// secondary to one of the machine's, which only IPv4 knows. It is never added as a primary one of the subnet, because
// the kernel would drop the secondary ones with it.
func (d device) renew(ip netip.Addr, lifetime time.Duration) error {
	return d.change(ip, func(on netlink.Link, present []netlink.Addr) error {
		wanted := &netlink.Addr{
			IPNet: netlink.NewIPNet(ip.AsSlice()), ValidLft: int(lifetime / time.Second), Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE,
		}
		if ip.Is4() { // a single address has no route anyway, and ifconfig would keep the flag for the machine's own
			wanted.Flags = 0
		}
		for _, a := range present {
			if ip.Is4() && prefixOf(a).Masked() == d.prefix && a.Flags&unix.IFA_F_SECONDARY == 0 && isMachinesOwn(a) {
				wanted.Mask, wanted.Scope, wanted.Flags = a.Mask, a.Scope, a.Flags&unix.IFA_F_NOPREFIXROUTE
			}
		}
		return netlink.AddrReplace(on, wanted)
	})
}

func (d device) remove(ip netip.Addr) error {
	return d.change(ip, func(on netlink.Link, present []netlink.Addr) error {
		for _, a := range present {
			if prefixOf(a).Addr() != ip {
				continue
			}
			if err := netlink.AddrDel(on, &netlink.Addr{IPNet: a.IPNet}); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) { // it has expired
				return err
			}
		}
		return nil
	})
}

// change calls do with the interface and its addresses, unless ip is one of the machine's own.
func (d device) change(ip netip.Addr, do func(netlink.Link, []netlink.Addr) error) error {
	addresses, err := addressesBeside(ip)
	if err != nil {
		return err
	}
	found, err := netlink.LinkByName(d.name)
	if err == nil {
		err = do(found, slices.DeleteFunc(addresses, func(a netlink.Addr) bool { return a.LinkIndex != found.Attrs().Index }))
	}
	if err != nil {
		return fmt.Errorf("change the addresses of %s: %w", d.name, err)
	}
	return nil
}

// answers has the kernel ask its neighbours, by an empty datagram to the discard port.
func (d device) answers(ip netip.Addr) (bool, error) {
	found, err := net.InterfaceByName(d.name)
	if err != nil {
		return false, err
	}
	question := &netlink.Neigh{LinkIndex: found.Index, IP: ip.AsSlice()}
	_ = netlink.NeighDel(question) // an old answer; mostly there is none
	conn, err := net.Dial("udp", netip.AddrPortFrom(ip, 9).String())
	if err != nil {
		return false, fmt.Errorf("ask the neighbours of %s: %w", d.name, err)
	}
	defer conn.Close()
	_, _ = conn.Write(nil) // a firewall that forbids it must not stop the start
	time.Sleep(answerWait)
	neighbours, err := netlink.NeighList(found.Index, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return false, fmt.Errorf("list the neighbours of %s: %w", d.name, err)
	}
	return slices.ContainsFunc(neighbours, func(n netlink.Neigh) bool { return n.IP.Equal(question.IP) && n.State == netlink.NUD_REACHABLE }), nil
}

func (d device) announce(ip netip.Addr) error {
	found, err := net.InterfaceByName(d.name)
	switch {
	case err != nil || len(found.HardwareAddr) == 0: // the loopback interface has no neighbours
	case ip.Is4():
		err = announceIPv4(found, ip)
	default:
		err = announceIPv6(found, ip)
	}
	if err != nil {
		return fmt.Errorf("announce it on %s: %w", d.name, err)
	}
	return nil
}

// announceIPv4 sends an ARP announcement (RFC 5227, 2.3).
func announceIPv4(on *net.Interface, ip netip.Addr) error {
	packet, err := arp.NewPacket(arp.OperationRequest, on.HardwareAddr, ip, make(net.HardwareAddr, len(on.HardwareAddr)), ip)
	if err != nil {
		return err
	}
	client, err := arp.Dial(on)
	if err != nil {
		return err
	}
	return errors.Join(client.WriteTo(packet, net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}), client.Close())
}

// announceIPv6 sends an unsolicited neighbour advertisement (RFC 4861, 7.2.6).
func announceIPv6(on *net.Interface, ip netip.Addr) error {
	conn, _, err := ndp.Listen(on, ndp.Addr(ip.String()))
	if err != nil {
		return err
	}
	message := &ndp.NeighborAdvertisement{
		Override: true, TargetAddress: ip, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: on.HardwareAddr}},
	}
	return errors.Join(conn.WriteTo(message, nil, netip.IPv6LinkLocalAllNodes()), conn.Close())
}

func (device) checkPort(address netip.AddrPort) error {
	return withSocket(address, func(int) error { return nil })
}

// reset sends a SYN. The client answers with the sequence number that it expects, and the kernel refuses that answer
// with a reset that has the number (RFC 9293, 3.5.1). The socket need not stay for that.
func (device) reset(server, client netip.AddrPort) error {
	return withSocket(server, func(fd int) error {
		if err := unix.Connect(fd, socketAddress(client)); err != nil && !errors.Is(err, unix.EINPROGRESS) {
			return fmt.Errorf("connect to %s: %w", client, err)
		}
		return nil
	})
}

// withSocket binds a socket to an address, which the machine need not have. That fails if a server listens there.
func withSocket(address netip.AddrPort, do func(fd int) error) error {
	family := unix.AF_INET6
	if address.Addr().Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_FREEBIND, 1),
		unix.Bind(fd, socketAddress(address)))
	if err != nil {
		return fmt.Errorf("bind %s: %w; no server of this machine may listen on that port at all addresses", address, err)
	}
	return do(fd)
}

// BindAhead is the Control of a net.ListenConfig for an address that the machine does not have yet.
func BindAhead(_, _ string, socket syscall.RawConn) error {
	var optionErr error
	err := socket.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) })
	return errors.Join(err, optionErr)
}

func socketAddress(address netip.AddrPort) unix.Sockaddr {
	if address.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())}
	}
	return &unix.SockaddrInet6{Addr: address.Addr().As16(), Port: int(address.Port())}
}

// cancelWithChildren keeps the programs of a cancelled script from moving an address later.
func cancelWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
}
