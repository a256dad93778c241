package brokertest

import (
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// KeepInService stops the brokers from setting themselves aside. A broker that has been isolated for a few seconds
// disconnects its clients, so a test of what those clients observe would otherwise depend on the machine's speed.
func (c *Cluster) KeepInService() {
	c.T.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	req := api.AlterBrokerRequest{Broker: api.NoBroker, Set: map[string]string{metadata.AutoSetAside: "false"}}
	if err := c.Broker(c.Running()[0]).AlterBroker(ctx, req); err != nil {
		c.T.Fatal(err)
	}
	isSetting := func(s api.BrokerSetting) bool { return s.Key == metadata.AutoSetAside }
	for _, id := range c.Running() {
		c.Eventually(fmt.Sprintf("broker %d has the setting %s", id, metadata.AutoSetAside), func() error {
			settings, err := c.Broker(id).BrokerSettings(ctx, api.NoBroker)
			if err == nil && !slices.ContainsFunc(settings, isSetting) {
				return fmt.Errorf("it has %v", settings)
			}
			return err
		})
	}
}
