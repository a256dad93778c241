package brokercmd

import (
	"cmp"
	"context"
	"errors"
	"net"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
)

const devLoopback = "127.0.0.1"

// devNetwork says how clients reach a development cluster. The brokers always reach each other on loopback.
type devNetwork struct {
	listenHost, advertiseHost, portMap string
}

var devHostName = regexp.MustCompile(`^[\w.-]{1,253}$`)

func (n *devNetwork) register(fs *pflag.FlagSet) {
	fs.StringVar(&n.listenHost, "listen-host", devLoopback,
		"IP address of the client listeners; without --secure, anyone who can reach it has full access")
	fs.StringVar(&n.advertiseHost, "advertise-host", "", "host advertised to clients; empty: the listen address")
	fs.StringVar(&n.portMap, "port-map", "",
		"wait for this file and advertise its ports; lines are PORT=PUBLISHED, or the output of 'docker port'")
}

func (n devNetwork) check() error {
	listen, advertise := net.ParseIP(n.listenHost), net.ParseIP(n.advertiseHost)
	switch {
	case listen == nil:
		return cli.UsageErrorf("--listen-host %q is not an IP address", n.listenHost)
	case n.advertiseHost == "" && listen.IsUnspecified():
		return cli.UsageErrorf("--listen-host %s requires --advertise-host", n.listenHost)
	case advertise.IsUnspecified(), n.advertiseHost != "" && advertise == nil && !devHostName.MatchString(n.advertiseHost):
		return cli.UsageErrorf("--advertise-host %q: use the name or IP address that clients connect to, without a port",
			n.advertiseHost)
	}
	return nil
}

// apply changes the addresses that UseDevPorts has set.
func (n devNetwork) apply(cfg *broker.Config) error {
	cfg.AdvertiseHost = cmp.Or(n.advertiseHost, n.listenHost)
	cfg.AdvertisePeerAddr, cfg.AdvertiseGossipAddr = devLoopback, devLoopback
	return cfg.SetClientHost(n.listenHost)
}

// publish waits for the port map, if there is one, and advertises its ports.
func (n devNetwork) publish(ctx context.Context, configs []broker.Config) error {
	if n.portMap == "" {
		return nil
	}
	configs[0].Logger.Info("waiting for the port map", "file", n.portMap)
	ports, err := awaitPortMap(ctx, n.portMap)
	if err == nil {
		err = advertisePorts(configs, ports)
	}
	if err != nil {
		return cli.UsageErrorf("--port-map %s: %w", n.portMap, err)
	}
	return nil
}

// advertisePorts applies a port map to the protocols that direct clients to other brokers. Such a protocol works only
// if the ports of all brokers are published.
func advertisePorts(configs []broker.Config, ports map[string]string) error {
	for _, fields := range []func(*broker.Config) (string, *string){
		func(c *broker.Config) (string, *string) { return c.GRPCAddr, &c.AdvertiseGRPCAddr },
		func(c *broker.Config) (string, *string) { return c.KafkaAddr, &c.AdvertiseKafkaAddr },
	} {
		var missing []string
		for i := range configs {
			listen, advertise := fields(&configs[i])
			_, port, _ := net.SplitHostPort(listen)
			if published, ok := ports[port]; ok {
				*advertise = net.JoinHostPort(configs[i].AdvertiseHost, published)
			} else {
				missing = append(missing, port)
			}
		}
		if 0 < len(missing) && len(missing) < len(configs) {
			return errors.New("clients must reach every broker: also publish " + strings.Join(missing, " and "))
		}
	}
	return nil
}
