package broker

import (
	"fmt"
	"net"

	"github.com/flotilla-log/flotilla/broker/internal/frontend"
)

// SetClientHost replaces the host in the listen address of every enabled protocol. It does not change KafkaListeners
// or the listeners for other brokers.
func (c *Config) SetClientHost(host string) error {
	for _, p := range frontend.All {
		addr, _ := c.option(p.AddrOption())
		if addr == "" {
			continue
		}
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrConfig, p.AddrOption(), err)
		}
		if err := c.SetOption(p.AddrOption(), net.JoinHostPort(host, port)); err != nil {
			return err
		}
	}
	return nil
}
