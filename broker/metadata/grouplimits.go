package metadata

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Limits on groups with settings, which all brokers keep in memory. The state machine applies them, so a change needs
// a feature level. Below feature.FanOut, only groupsSetMaxOld applies.
const (
	groupsSetMaxOld     = 10_000
	groupsSetMax        = 200_000
	groupBytesMax       = 128 << 20
	maxTenantGroupsSet  = 20_000
	maxTenantGroupBytes = 16 << 20
)

// admitGroup checks that there is room for the next settings of a group. A change that does not grow them passes even
// above a limit.
func (s *State) admitGroup(name string, next map[string]string) error {
	if len(next) == 0 {
		return nil
	}
	x, old, most := tablesOf(s), s.Group(name), groupsSetMax
	growth := settingsBytes(name, next) - settingsBytes(name, old)
	if s.Level < feature.FanOut {
		most, growth = groupsSetMaxOld, 0
	}
	t, err := s.tenantOf(name)
	switch {
	case len(old) == 0 && x.groups.Len() >= most:
		return api.Errorf(api.CodePolicyViolation,
			"%d groups have settings of their own, the most allowed: alter the brokers' defaults instead", most)
	case growth > 0 && x.groupBytes+growth > groupBytesMax:
		return api.Errorf(api.CodePolicyViolation,
			"the settings of all groups and subscriptions are limited to %d MiB", groupBytesMax>>20)
	case t == nil:
		return err
	case len(old) == 0 && x.tenantGroups.At(t.Key) >= maxTenantGroupsSet:
		return api.Errorf(api.CodePolicyViolation, "a tenant has at most %d groups with settings", maxTenantGroupsSet)
	case growth > 0 && x.tenantGroupBytes.At(t.Key)+growth > maxTenantGroupBytes:
		return api.Errorf(api.CodePolicyViolation,
			"the settings of a tenant's groups and subscriptions are limited to %d MiB", maxTenantGroupBytes>>20)
	}
	return nil
}
