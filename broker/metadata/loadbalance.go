package metadata

import (
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
)

// The settings of balancing by load. They apply to the whole cluster.
const (
	LoadBalance        = "load.balance.enable"
	LoadBalanceMinRate = "load.balance.min.bytes.per.second"
	LoadBalanceWindow  = "load.balance.window.ms"
)

var loadBalanceSettings = []BrokerSettingDef{
	{LoadBalance, "Whether leaders and replicas move to even out traffic and disk use. Flotilla-specific.",
		api.ConfigBool, "", parseBool},
	{LoadBalanceMinRate,
		"How far a broker's traffic must exceed the average, besides by 20%, before partitions move. Flotilla-specific.",
		api.ConfigLong, "", wholeNumber(1, 1<<62)},
	{LoadBalanceWindow,
		"How long a new controller observes traffic, and how long a partition stays where balancing by load has put " +
			"it. From 1 second to 7 days. Flotilla-specific.",
		api.ConfigLong, "", wholeNumber(1000, 7*24*3600*1000)},
}

// LoadBalanceConfig has the values of LoadBalance, LoadBalanceMinRate and LoadBalanceWindow.
type LoadBalanceConfig struct {
	Enabled bool
	MinRate int64
	Window  time.Duration
}

// DefaultLoadBalance applies where nothing is set.
func DefaultLoadBalance() LoadBalanceConfig {
	return LoadBalanceConfig{Enabled: true, MinRate: 5 << 20, Window: 30 * time.Minute}
}

// LoadBalance returns the settings in effect.
func (s *State) LoadBalance() LoadBalanceConfig {
	c := DefaultLoadBalance()
	if v, ok := s.BrokerValue(api.NoBroker, LoadBalance); ok {
		c.Enabled = v == "true"
	}
	if v, ok := s.BrokerValue(api.NoBroker, LoadBalanceMinRate); ok {
		c.MinRate, _ = strconv.ParseInt(v, 10, 64) // BrokerValue has checked it
	}
	if v, ok := s.BrokerValue(api.NoBroker, LoadBalanceWindow); ok {
		c.Window, _ = time.ParseDuration(v + "ms")
	}
	return c
}

// checkScope refuses settings of the whole cluster for one broker.
func (c *AlterBroker) checkScope() error {
	for _, def := range slices.Concat(loadBalanceSettings, protocolSettings()) {
		if _, set := c.Set[def.Key]; set && c.Broker != api.NoBroker {
			return api.Errorf(api.CodeInvalidConfig, "%s can only be set for all brokers", def.Key)
		}
	}
	return nil
}
