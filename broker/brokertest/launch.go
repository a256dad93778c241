package brokertest

import (
	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
)

// LaunchWith is Launch with a changed configuration.
func (c *Cluster) LaunchWith(id api.BrokerID, tune func(*broker.Config)) {
	c.T.Helper()
	tune(&c.Node(id).cfg)
	c.Launch(id)
}
