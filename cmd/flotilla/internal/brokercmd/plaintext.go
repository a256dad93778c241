package brokercmd

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker"
)

func registerPlaintext(fs *pflag.FlagSet, entries *[]string) {
	fs.StringSliceVar(entries, "plaintext-listeners", nil,
		"client listeners of a secured cluster that also accept logins without TLS, as NAME or NAME=NETWORK, such as "+
			"kafka,mqtt=10.0.0.0/8")
}

func parsePlaintext(entries []string) (listeners []broker.PlaintextListener, err error) {
	for _, entry := range entries {
		name, network, limited := strings.Cut(strings.TrimSpace(entry), "=")
		l := broker.PlaintextListener{Name: name}
		if limited {
			l.From, err = parseNetwork(network)
		}
		if err != nil {
			return nil, fmt.Errorf("--plaintext-listeners: %w", err)
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}

// parseNetwork reads a CIDR network or a single address.
func parseNetwork(s string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(s); err == nil {
		return addr.Prefix(addr.BitLen())
	}
	network, err := netip.ParsePrefix(s)
	if err != nil {
		return network, fmt.Errorf("%q is neither an IP address nor a CIDR network", s)
	}
	return network, nil
}
