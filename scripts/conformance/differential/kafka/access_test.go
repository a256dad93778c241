package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These verbs manage ACLs and quotas for users and clients of the scenario, none of which ever connects.

func (s *session) principal() string { return "User:" + s.name("user") }

// grant NAME ResourceType=N ResourcePatternType=N Operation=N PermissionType=N
func (s *session) createACL() []string {
	defer s.barrier()
	return s.request(s.anyBroker, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceName: s.name(s.step.Arg(0)), Principal: s.principal(), Host: "*",
	}}})
}

// optionalName returns the name in the first argument, or nil.
func (s *session) optionalName() *string {
	if s.step.Arg(0) == "" {
		return nil
	}
	return new(s.name(s.step.Arg(0)))
}

// acls [NAME], with the options of grant as a filter
func (s *session) describeACLs() []string {
	return s.request(s.anyBroker, &kmsg.DescribeACLsRequest{ResourceName: s.optionalName(), Principal: new(s.principal()),
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny})
}

// revoke [NAME], with the options of grant as a filter
func (s *session) deleteACLs() []string {
	defer s.barrier()
	return s.request(s.anyBroker, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceName: s.optionalName(), Principal: new(s.principal()),
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
}

// quota KEY VALUE TYPE:NAME... [Remove=true]
func (s *session) alterQuota() []string {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{
		Key: s.step.Arg(0), Value: float64(number[int](s.step.Arg(1))),
	}}}
	for _, word := range s.argsFrom(2) {
		kind, name, _ := strings.Cut(word, ":")
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: new(s.name(name))})
	}
	defer s.barrier()
	return s.request(s.anyBroker, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}})
}

// quotas TYPE:NAME... [Strict=true]
func (s *session) describeQuotas() []string {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	for _, word := range s.step.Args() {
		kind, name, _ := strings.Cut(word, ":")
		req.Components = append(req.Components,
			kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, Match: new(s.name(name))})
	}
	return s.request(s.anyBroker, req)
}

// access generates changes of ACLs and quotas, and filters for them.
func (g *generator) access() (next func()) {
	short := "n" + g.text(idCharacters)
	names := []string{short, short + g.text(idCharacters), "t"}
	return func() {
		kind, operation := "ResourceType="+g.pick("2", "3", "5"), "Operation="+g.pick("2", "3", "4", "8")
		permission, pattern := "PermissionType="+g.pick("2", "3"), "ResourcePatternType="+g.pick("3", "4")
		entity := strings.Fields(g.pick("user:x", "client-id:y", "user:x client-id:y", "user:t client-id:y"))
		switch g.IntN(8) {
		case 0, 1, 2:
			g.add("grant", g.pick(names...), kind, pattern, operation, permission, g.version(1, 3))
		case 3, 4:
			g.add(g.pick("acls", "acls", "revoke"), g.maybe(2, names...), g.maybe(3, kind), g.maybe(4, operation),
				g.maybe(4, permission), g.maybe(2, pattern, "ResourcePatternType=2"), g.version(1, 3))
		case 5, 6:
			key := g.pick("producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "other")
			g.add("quota", slices.Concat([]string{key, g.pick("50", "1000", "1000000", "0", "-1")}, entity,
				[]string{g.maybe(4, "Remove=true", "ValidateOnly=true")})...)
		default:
			g.add("quotas", append(entity, g.maybe(2, "Strict=true"))...)
		}
	}
}
