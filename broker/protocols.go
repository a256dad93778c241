package broker

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/internal/frontend"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/console"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/grpcapi"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/kafka"
	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// ProtocolFlags returns a new set of the command-line flags of all protocols. Config.SetOption takes their values.
func ProtocolFlags() *pflag.FlagSet {
	fs := pflag.NewFlagSet("protocols", pflag.ContinueOnError)
	fs.SortFlags = false
	for _, p := range frontend.All {
		fs.AddFlagSet(p.FlagSet())
	}
	return fs
}

// field returns a pointer to the field of an option, or nil. Options of new protocols need no field.
func (c *Config) field(option string) any {
	return map[string]any{
		"grpc-addr": &c.GRPCAddr, "advertise-grpc-addr": &c.AdvertiseGRPCAddr,
		"kafka-addr": &c.KafkaAddr, "advertise-kafka-addr": &c.AdvertiseKafkaAddr,
		"sqs-addr": &c.SQSAddr, "sqs-disks-encrypted": &c.SQSDisksEncrypted, "pubsub-addr": &c.PubSubAddr,
		"metrics-addr": &c.MetricsAddr, "console": (*string)(&c.Console), "pprof": &c.Profiles,
	}[option]
}

// SetOption sets one of ProtocolFlags, such as "sqs-addr". A protocol whose address is not set is disabled.
func (c *Config) SetOption(name, value string) error {
	if err := ProtocolFlags().Set(name, value); err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	switch field := c.field(name).(type) {
	case *string:
		*field = value
	case *bool:
		*field, _ = strconv.ParseBool(value) // the flag has accepted it
	default:
		options := map[string]string{} // copies of c share the old map
		maps.Copy(options, c.options)
		options[name], c.options = value, options
	}
	return nil
}

func (c *Config) option(name string) (value string, set bool) {
	switch field := c.field(name).(type) {
	case *string:
		return *field, true
	case *bool:
		return strconv.FormatBool(*field), true
	}
	value, set = c.options[name]
	return value, set
}

// flagsOf returns the flags of a protocol with their configured values.
func (c *Config) flagsOf(p *server.Protocol) (fs *pflag.FlagSet, err error) {
	fs = p.FlagSet()
	fs.VisitAll(func(f *pflag.Flag) {
		if value, set := c.option(f.Name); set {
			err = errors.Join(err, f.Value.Set(value))
		}
	})
	return fs, err
}

// listener is a port for the clients of a protocol.
type listener struct {
	protocol   *server.Protocol
	name, addr string
	// advertised is as configured until the port is open, and then the host:port that clients are told.
	advertised string
	socket     net.Listener
	// optional listeners are left out if their address is taken.
	optional bool
	// certificateOnly listeners have no login.
	certificateOnly bool
}

// listeners returns the enabled listeners, in the order of the registry.
func (c *Config) listeners() (all []listener) {
	for _, p := range frontend.All {
		l := listener{protocol: p, name: p.Listener}
		l.addr, _ = c.option(p.AddrOption())
		l.advertised, _ = c.option("advertise-" + p.Name + "-addr")
		var named []KafkaListener
		switch p {
		case grpcapi.Protocol:
			l.socket = c.Seams.GRPCListener
		case kafka.Protocol:
			l.socket, named = c.Seams.KafkaListener, c.KafkaListeners
		case console.Protocol:
			l.optional, l.certificateOnly = c.MetricsOptional, c.Console == console.Off
		}
		if l.addr != "" {
			all = append(all, l)
		}
		for _, k := range named {
			all = append(all, listener{protocol: p, name: k.Name, addr: k.Addr, advertised: k.Advertise})
		}
	}
	return all
}

// hasListener says whether clients can log in at a listener of that name. The empty name stands for all.
func (c *Config) hasListener(name string) bool {
	return name == "" ||
		slices.ContainsFunc(c.listeners(), func(l listener) bool { return l.name == name && !l.certificateOnly })
}

// Each of the three brokers of a development cluster has a range in each of two blocks of ports.
const (
	devFirstStep   = 10
	devSecondBlock = 30
	devSecondStep  = 20
)

// devFirstBlock has the offsets in the first block. Other protocols take the next port of the second.
var devFirstBlock = map[string]int{"grpc": 0, "kafka": 3, "console": 4, "sqs": 5, "pubsub": 6}

// UseDevPorts enables all protocols on loopback for broker n (0 to 2) of a development cluster. All ports are below
// base+100. If base is 0, each listener takes a free port.
func (c *Config) UseDevPorts(base, n int) (err error) {
	last := base
	at := func(offset int) string {
		if base == 0 {
			offset = 0
		}
		last = max(last, base+offset)
		return net.JoinHostPort("127.0.0.1", strconv.Itoa(base+offset))
	}
	first, next := n*devFirstStep, devSecondBlock+n*devSecondStep
	c.PeerAddr, c.GossipAddr = at(first+1), at(first+2)
	for _, p := range frontend.All {
		offset, ok := devFirstBlock[p.Name]
		if offset += first; !ok {
			offset, next = next, next+1
		}
		err = errors.Join(err, c.SetOption(p.AddrOption(), at(offset)))
	}
	if base < 0 || last > 65535 {
		return fmt.Errorf("the ports %d to %d are needed", base, last)
	}
	return err
}

// ReadyLine lists the addresses of started brokers by protocol: "ready grpc=A,B kafka=C,D".
func ReadyLine(brokers ...*Broker) string {
	line := "ready"
	for _, p := range frontend.All {
		var addrs []string
		for _, b := range brokers {
			if addr := b.Addr(p.Name); addr != "" {
				addrs = append(addrs, addr)
			}
		}
		if len(addrs) > 0 {
			line += " " + p.Name + "=" + strings.Join(addrs, ",")
		}
	}
	return line
}
