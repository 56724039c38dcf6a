package understudy

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/platform/port"
)

// Listener describes a port of each broker, at the host of Config.Kafka.
type Listener struct {
	// Protocol is PLAINTEXT (if empty), SSL, SASL_PLAINTEXT or SASL_SSL. The cluster generates the passwords and
	// certificates that it needs; Cluster.Endpoints has them.
	Protocol string
	// Name tells two listeners with one protocol apart. If it is empty, it is the protocol.
	Name string
	// Ports has a port for each broker. Brokers beyond the list take the next ports. Without any, or for 0, they take
	// free ones.
	Ports []int
}

const plaintext = "PLAINTEXT"

var (
	protocols    = []string{plaintext, "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
	listenerName = regexp.MustCompile(`^[A-Z0-9_-]+$`)
)

func usesSASL(protocol string) bool { return strings.HasPrefix(protocol, "SASL_") }

func usesTLS(protocol string) bool { return strings.HasSuffix(protocol, "SSL") }

// kafkaSetting is the name of Config.Kafka in errors.
const kafkaSetting = "the Kafka address"

// listening is where the brokers listen, unless the property listeners says that.
type listening struct {
	host       string
	listeners  []Listener        // with all fields, and a port for each broker
	advertised map[string]string // the entries of the property advertised.listeners, by listener
}

// newListening completes the listeners. It checks their ports, and ZooKeeper's, before any server starts.
func newListening(config *Config) (listening, error) {
	host, first, err := port.Split(kafkaSetting, config.Kafka)
	if err != nil {
		return listening{}, err
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return listening{}, fmt.Errorf("%s: clients cannot connect to %s: give an address of this machine that they can reach", kafkaSetting, host)
	}
	if first != 0 && first+config.Brokers-1 > port.Max {
		return listening{}, fmt.Errorf("%s: %s leaves no room below port %d for %d brokers: choose a lower port, or 0 for free ones", kafkaSetting, config.Kafka, port.Max, config.Brokers)
	}
	l := listening{host: host, listeners: slices.Clone(config.Listeners)}
	if _, given := config.Properties["listeners"]; given && len(l.listeners) > 0 {
		return l, errors.New("the setting listeners has ports and protocols of its own: remove either it, or the options for those")
	}
	if err := checkSharedPorts(config); err != nil {
		return l, err
	}
	if len(l.listeners) == 0 {
		l.listeners = []Listener{{}}
	}
	if first != 0 && len(l.listeners[0].Ports) > 0 {
		return l, fmt.Errorf("%s and the first listener both have a port: remove one", kafkaSetting)
	}
	for i := range l.listeners {
		if err := l.listeners[i].name(l.listeners[:i]); err != nil {
			return l, err
		}
	}
	if config.Properties["listeners"] == "" {
		if err := l.advertise(config.Properties["advertised.listeners"]); err != nil {
			return l, err
		}
	}
	taken := claimedPorts{}
	for i := range l.listeners {
		one := &l.listeners[i]
		setting := "the ports of listener " + one.Name
		if i == 0 && len(one.Ports) == 0 {
			setting = kafkaSetting
			one.Ports = []int{first}
		}
		if number := localPort(l.advertised[one.Name]); number > 0 && !slices.ContainsFunc(one.Ports, func(p int) bool { return p != 0 }) {
			setting = "advertised.listeners" // on a free port, its clients would reach whatever else listens there
			one.Ports = []int{number}
		}
		if one.Ports, err = portsOfAll(one.Ports, config.Brokers); err != nil {
			return l, fmt.Errorf("%s: %w", setting, err)
		}
		for _, number := range one.Ports {
			if err := taken.claim(setting, net.JoinHostPort(host, strconv.Itoa(number))); err != nil {
				return l, err
			}
		}
	}
	return l, taken.claim("the ZooKeeper address", config.ZooKeeper)
}

// advertise takes the entries of advertised.listeners. A listener without an entry keeps its own address.
func (l *listening) advertise(value string) error {
	var names []string
	for _, one := range l.listeners {
		names = append(names, one.Name)
	}
	l.advertised = map[string]string{}
	for _, entry := range entriesOf(value) {
		name, _, _ := strings.Cut(strings.ToUpper(entry), "://")
		if !slices.Contains(names, name) || l.advertised[name] != "" {
			return fmt.Errorf("advertised.listeners: cannot use %s: write NAME://host:port at most once for each of the listeners %s",
				entry, strings.Join(names, ", "))
		}
		l.advertised[name] = entry
	}
	return nil
}

// localPort returns the port of an entry of advertised.listeners if its host is this machine, and otherwise 0.
func localPort(entry string) int {
	_, address, _ := strings.Cut(entry, "://")
	host, text, _ := net.SplitHostPort(address)
	if host != port.Localhost && !net.ParseIP(host).IsLoopback() {
		return 0
	}
	number, _ := strconv.Atoi(text)
	return number
}

// checkSharedPorts returns an error for a fixed port in a setting that several brokers get.
func checkSharedPorts(config *Config) error {
	for _, key := range []string{"listeners", "advertised.listeners"} {
		for _, entry := range entriesOf(config.Properties[key]) {
			afterHost := strings.LastIndexByte(entry, ':') + 1
			if number, _ := strconv.Atoi(entry[afterHost:]); number > 0 && config.Brokers > 1 {
				return fmt.Errorf("%s: %d brokers cannot share port %d: write %s0, where 0 is each broker's own port",
					key, config.Brokers, number, entry[:afterHost])
			}
		}
	}
	return nil
}

// entriesOf splits a value of listeners or advertised.listeners.
func entriesOf(value string) []string {
	var entries []string
	for entry := range strings.SplitSeq(value, ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// name fills in the protocol and the name, and checks them.
func (l *Listener) name(earlier []Listener) error {
	l.Name = strings.ToUpper(l.Name)
	if l.Protocol == "" && slices.Contains(protocols, l.Name) { // a listener with the name SSL must not be unencrypted
		l.Protocol = l.Name
	}
	l.Protocol = strings.ToUpper(cmp.Or(l.Protocol, plaintext))
	l.Name = cmp.Or(l.Name, l.Protocol)
	switch {
	case !slices.Contains(protocols, l.Protocol):
		return fmt.Errorf("a listener cannot have the protocol %q: give one of %s", l.Protocol, strings.Join(protocols, ", "))
	case !listenerName.MatchString(l.Name):
		return fmt.Errorf("a listener cannot have the name %q: use letters, digits, - and _", l.Name)
	case l.Name == brokersListener || slices.ContainsFunc(earlier, func(other Listener) bool { return other.Name == l.Name }):
		return fmt.Errorf("there is a listener %s already: give the next one another name", l.Name)
	}
	return nil
}

// portsOfAll continues a list of ports until each broker has one.
func portsOfAll(given []int, brokers int) ([]int, error) {
	if len(given) > brokers {
		return nil, fmt.Errorf("%d ports for %d brokers: give at most one for each", len(given), brokers)
	}
	ports := make([]int, brokers)
	for i := copy(ports, given); i < brokers; i++ {
		if i > 0 && ports[i-1] != 0 {
			ports[i] = ports[i-1] + 1
		}
	}
	return ports, nil
}

// claimedPorts has the setting that has asked for each address.
type claimedPorts map[string]string

// claim returns an error if another program has an address, or another server of this cluster will take it.
func (c claimedPorts) claim(setting, address string) error {
	if other, taken := c[address]; taken && !strings.HasSuffix(address, ":0") {
		return fmt.Errorf("%s: %s is also in %s: give each broker and listener a port of its own", setting, address, other)
	}
	c[address] = setting
	return port.Check(setting, address)
}

// any reports whether the protocol of a listener has a property.
func (l *listening) any(has func(protocol string) bool) bool {
	return slices.ContainsFunc(l.listeners, func(one Listener) bool { return has(one.Protocol) })
}

// properties returns the settings of the broker at an index. A secured cluster has one more listener, for its brokers.
func (l *listening) properties(index int) map[string]string {
	local := l.host == port.Localhost
	var bound, advertised, mapped []string
	add := func(name, protocol, host string, number int) {
		bound = append(bound, name+"://"+net.JoinHostPort(host, strconv.Itoa(number)))
		if local {
			host = "127.0.0.1" // it needs no lookup, and every machine has it
		}
		advertised = append(advertised, cmp.Or(l.advertised[name], name+"://"+net.JoinHostPort(host, strconv.Itoa(number))))
		mapped = append(mapped, name+":"+protocol)
	}
	for _, one := range l.listeners {
		add(one.Name, one.Protocol, l.host, one.Ports[index])
	}
	between := l.listeners[0].Name
	if l.any(usesSASL) || l.any(usesTLS) {
		between = brokersListener
		add(brokersListener, "SASL_PLAINTEXT", "127.0.0.1", 0)
	}
	values := map[string]string{"listeners": strings.Join(bound, ",")}
	if local || len(l.advertised) > 0 {
		values["advertised.listeners"] = strings.Join(advertised, ",")
	}
	if len(bound) > 1 || between != plaintext { // otherwise Kafka's defaults fit
		values["listener.security.protocol.map"] = strings.Join(mapped, ",")
		values["inter.broker.listener.name"] = between
	}
	return values
}
