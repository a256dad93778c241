package metadata

import (
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// These rules apply in the order of the log, so that concurrent commands can neither exceed a tenant's limit nor
// leave objects behind a deleted tenant. Below feature.Tenants, all names belong to the default tenant.

// A tenant's share of the cluster's limits. All brokers apply them, so a change needs a feature level.
const (
	maxTenantUsers = 1000
	maxTenantACLs  = 2000
)

// tenantOf returns the tenant of a stored name, nil for the default tenant, and an error for a deleted one.
func (s *State) tenantOf(name string) (*Tenant, error) {
	k := tenancy.Of(name)
	if k == tenancy.Default || s.Level < feature.Tenants {
		return nil, nil
	}
	if t := s.Tenant(k); t != nil {
		return t, nil
	}
	return nil, noTenant(k)
}

// AdmitPartitions checks that the tenant of a topic exists and has room for more partitions. CodePolicyViolation.
func (s *State) AdmitPartitions(topic string, more int) error {
	t, err := s.tenantOf(topic)
	if t == nil || t.Limits.Partitions == 0 {
		return err
	}
	if n := int64(s.TenantPartitions(t.Key) + more); n > t.Limits.Partitions {
		return api.Errorf(api.CodePolicyViolation, "tenant %q would have %d partitions, and its limit is %d", t.Name, n,
			t.Limits.Partitions)
	}
	return nil
}

func (s *State) admitUser(name string) error {
	if tenancy.Of(name) == tenancy.Default && s.Users[name] == nil && s.UserOfLogin(name) != name {
		return api.Errorf(api.CodeUnacceptableCredential, "the user name %q is reserved for a tenant's login", name)
	}
	t, err := s.tenantOf(name)
	if t != nil && s.Users[name] == nil && len(namesOf(s.Users, t.Key)) >= maxTenantUsers {
		return api.Errorf(api.CodePolicyViolation, "a tenant has at most %d users", maxTenantUsers)
	}
	return err
}

// admitACLs checks added entries. all is the list that includes them.
func (s *State) admitACLs(added, all []api.ACL) error {
	counts := map[tenancy.Key]int{}
	for _, a := range all {
		counts[tenancy.Of(a.Name)]++
	}
	for _, a := range added {
		if t, err := s.tenantOf(a.Name); err != nil {
			return err
		} else if t != nil && counts[t.Key] > maxTenantACLs {
			return api.Errorf(api.CodePolicyViolation, "a tenant has at most %d access control entries", maxTenantACLs)
		}
	}
	return nil
}

// checkSameTenant refuses settings of a topic or group that name a topic or a subject of another tenant.
func checkSameTenant(owner string, set map[string]string) error {
	for _, key := range []string{DeadLetterTopic, ShareDeadLetter, api.SubscriptionTopic, catalog.RetentionExtension} {
		if topic, _, _ := strings.Cut(set[key], "/"); topic != "" && tenancy.Of(topic) != tenancy.Of(owner) {
			return api.Errorf(api.CodeInvalidConfig, "%s must name a topic of the same tenant", key)
		}
	}
	return topicrules.CheckTableSubject(set)
}
