package metadata

import "github.com/flotilla-log/flotilla/broker/api"

// The settings that take a sick broker out of service.
const (
	AutoSetAside = "auto.set.aside.enable"
	SetAside     = "broker.set.aside"
)

var setAsideSettings = []BrokerSettingDef{
	{AutoSetAside, "Whether a broker with a hanging or slow disk or a failed link gives up its leaderships and its " +
		"clients. If false, the fault is only reported. Flotilla-specific.", api.ConfigBool, "", parseBool},
	{SetAside, "Whether this broker leads nothing, fails its readiness check and takes no new clients, while it keeps " +
		"its replicas. It can be set for a minority of the brokers, each by its ID. Flotilla-specific.",
		api.ConfigBool, "", parseBool},
}

// SetsAsideAutomatically returns the value of AutoSetAside for a broker.
func (s *State) SetsAsideAutomatically(id api.BrokerID) bool {
	value, _ := s.BrokerValue(id, AutoSetAside)
	return value != "false"
}

// IsSetAside returns the value of SetAside for a broker.
func (s *State) IsSetAside(id api.BrokerID) bool { return s.SetAt(id)[SetAside] == "true" }

// checkSetAside refuses to set more than a minority of the brokers aside.
func (c *AlterBroker) checkSetAside(s *State) error {
	if c.Set[SetAside] != "true" {
		return nil
	}
	if c.Broker == api.NoBroker {
		return api.Errorf(api.CodeInvalidConfig, "%s can only be set for one broker at a time", SetAside)
	}
	aside := 1
	for id := range s.Brokers {
		if id != c.Broker && s.IsSetAside(id) {
			aside++
		}
	}
	if 2*aside >= len(s.Brokers) {
		return api.Errorf(api.CodeInvalidConfig, "%s: only a minority of the brokers can be set aside, not %d of %d",
			SetAside, aside, len(s.Brokers))
	}
	return nil
}
