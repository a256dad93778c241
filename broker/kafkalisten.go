package broker

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
)

// KafkaListener is one more listener for Kafka clients, under a name of its own. A client is told the addresses of that
// name of all brokers, so every broker that its clients shall reach needs a listener of the same name.
type KafkaListener struct {
	// Name is in capitals. The listener of Config.KafkaAddr is called PLAINTEXT.
	Name string
	// Addr is where it listens (host:port); Advertise is what clients are told: host:port or just host; empty: as
	// AdvertiseHost says.
	Addr, Advertise string
}

const (
	// maxKafkaListeners bounds the listeners with names, which travel in every gossip message about the broker.
	maxKafkaListeners   = 8
	maxKafkaListenerLen = 32
)

// ParseKafkaListener reads NAME=host:port[,advertised=host:port].
func ParseKafkaListener(s string) (KafkaListener, error) {
	wrong := func(what string) (KafkaListener, error) {
		return KafkaListener{}, fmt.Errorf(
			"%w: Kafka listener %q: %s; the format is NAME=host:port[,advertised=host:port]", ErrConfig, s, what)
	}
	name, rest, ok := strings.Cut(s, "=")
	if !ok {
		return wrong("there is no =")
	}
	l := KafkaListener{Name: strings.ToUpper(strings.TrimSpace(name))}
	addr, option, more := strings.Cut(rest, ",")
	l.Addr = strings.TrimSpace(addr)
	if more {
		if l.Advertise, ok = strings.CutPrefix(strings.TrimSpace(option), "advertised="); !ok || l.Advertise == "" {
			return wrong(fmt.Sprintf("%q is not understood", option))
		}
	}
	if err := l.check(); err != nil {
		return KafkaListener{}, err
	}
	return l, nil
}

func (l *KafkaListener) check() error {
	valid := func(r rune) bool {
		return r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '-' || r == '.'
	}
	switch {
	case l.Name == "" || len(l.Name) > maxKafkaListenerLen ||
		strings.ContainsFunc(l.Name, func(r rune) bool { return !valid(r) }):
		return fmt.Errorf(
			"%w: %q is not a valid name for a Kafka listener: use up to %d capital letters, digits, '_', '-' and '.'",
			ErrConfig, l.Name, maxKafkaListenerLen)
	case !validHostPort(l.Addr):
		return fmt.Errorf("%w: the address %q of Kafka listener %s is not host:port", ErrConfig, l.Addr, l.Name)
	case strings.ContainsAny(l.Advertise, ",= ") || strings.Contains(l.Advertise, ":") && !validHostPort(l.Advertise) &&
		net.ParseIP(l.Advertise) == nil:
		return fmt.Errorf("%w: the advertised address %q of Kafka listener %s is not host:port", ErrConfig,
			l.Advertise, l.Name)
	}
	return nil
}

// checkKafkaListeners finds what is wrong with all of them together.
func (c *Config) checkKafkaListeners() (errs []error) {
	if n := len(c.KafkaListeners); n > maxKafkaListeners {
		errs = append(errs, fmt.Errorf("%w: %d named Kafka listeners; the limit is %d", ErrConfig, n, maxKafkaListeners))
	}
	names := map[string]bool{}
	addrs := map[string]string{}
	claim := func(name, addr string) {
		if names[name] {
			errs = append(errs,
				fmt.Errorf("%w: there are two Kafka listeners %s: every listener of a broker needs a name of its own",
					ErrConfig, name))
		}
		names[name] = true
		if _, port, err := net.SplitHostPort(addr); err == nil && port != "0" {
			if other, taken := addrs[addr]; taken {
				errs = append(errs, fmt.Errorf("%w: the Kafka listeners %s and %s have the same address %s", ErrConfig, other,
					name, addr))
			}
			addrs[addr] = name
		}
	}
	if c.KafkaAddr != "" {
		claim(api.DefaultKafkaListener, c.KafkaAddr)
	}
	for i := range c.KafkaListeners {
		l := &c.KafkaListeners[i]
		if err := l.check(); err != nil {
			errs = append(errs, err)
		}
		if l.Name == api.DefaultKafkaListener && c.KafkaAddr == "" {
			errs = append(errs, fmt.Errorf("%w: %s is the name of the listener that the Kafka address sets; set that instead",
				ErrConfig, l.Name))
		}
		claim(l.Name, l.Addr)
	}
	return errs
}

// kafkaAddrs are the addresses that clients are told, by the listeners' names.
func (b *Broker) kafkaAddrs() map[string]string {
	out := map[string]string{}
	for _, l := range b.listenersOf(kafka.Protocol.Name) {
		out[l.name] = l.advertised
	}
	return out
}

// KafkaAddr is the address that Kafka clients are told by the listener PLAINTEXT; empty without it.
func (b *Broker) KafkaAddr() string { return b.kafkaAddrs()[api.DefaultKafkaListener] }

// kafkaListeners lists the listeners in the form of advertised.listeners, with defaultName for that of KafkaAddr.
func (b *Broker) kafkaListeners(defaultName string) string {
	var list []string
	addrs := b.kafkaAddrs()
	for _, name := range slices.Sorted(maps.Keys(addrs)) {
		addr := addrs[name]
		if name == api.DefaultKafkaListener {
			name = defaultName
		}
		list = append(list, name+"://"+addr)
	}
	return strings.Join(list, ",")
}

// KafkaListening says where each Kafka listener listens.
func (b *Broker) KafkaListening() map[string]net.Addr {
	out := map[string]net.Addr{}
	for _, l := range b.listenersOf(kafka.Protocol.Name) {
		out[l.name] = l.socket.Addr()
	}
	return out
}

// listenerGaps says where the brokers differ in the names of their Kafka listeners: a client that comes by one of these
// cannot reach all brokers.
func listenerGaps(brokers []api.Endpoint) []string {
	names := map[string]bool{}
	for _, e := range brokers {
		for name := range e.Kafka {
			names[name] = true
		}
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(names)) {
		for _, e := range brokers {
			switch {
			case e.Kafka[name] != "":
			case name == api.DefaultKafkaListener:
				out = append(out, fmt.Sprintf("broker %d has no --kafka-addr", e.ID))
			default:
				out = append(out, fmt.Sprintf("broker %d has no Kafka listener %s", e.ID, name))
			}
		}
	}
	return out
}

// warnOfListenerGaps is called once, when this broker knows of the others.
func (b *Broker) warnOfListenerGaps() {
	var brokers []api.Endpoint
	for _, r := range b.node.Latest().SortedBrokers() {
		brokers = append(brokers, r.Endpoint())
	}
	for _, gap := range listenerGaps(brokers) {
		b.log.Warn("Kafka clients cannot reach all brokers by this listener", "problem", gap)
	}
}
