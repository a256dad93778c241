package explain

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/ops/destination"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// Reason says what has decided a check.
type Reason string

// The reasons. The last three deny.
const (
	AuthorizationOff    Reason = "authorization-off"
	SuperUser           Reason = "super-user"
	TenantAdministrator Reason = "tenant-administrator"
	AllowingACL         Reason = "allow"
	ImpliedOperation    Reason = "implied"
	Permission          Reason = "rabbitmq-permission"
	Tag                 Reason = "rabbitmq-tag"
	NoACLNeeded         Reason = "no-acl-needed"
	DenyingACL          Reason = "deny"
	Restricted          Reason = "restricted"
	NoMatch             Reason = "no-match"
)

var sentences = map[Reason]string{
	AuthorizationOff:    "This broker applies no ACLs, because it does not require TLS.",
	SuperUser:           "The user is a super user, and needs no ACL.",
	TenantAdministrator: "The user is an administrator of the tenant, and needs no ACL.",
	AllowingACL:         "An ACL allows the operation, and none denies it.",
	ImpliedOperation:    "An ACL allows another operation that implies this one.",
	Permission:          "A RabbitMQ permission of the user covers it, and no ACL denies it.",
	Tag:                 "The user has the RabbitMQ tag administrator.",
	NoACLNeeded:         "This name needs no ACL of its own, and none denies it.",
	DenyingACL:          "An ACL denies the operation. A denial takes precedence over all that allows.",
	Restricted:          "The name is reserved, or it stores messages of JMS topics whose ACLs do not allow it.",
	NoMatch:             "No ACL allows the operation.",
}

// Matcher is implemented by the ops.Rules of package acl.
type Matcher interface {
	// Matching returns the entries that allow or deny a caller an operation on a resource of its own tenant. The name
	// and the entries have no tenant's prefix.
	Matching(who *api.Caller, op api.Operation, t api.ResourceType, name string) []api.ACL
}

// subject is the user that a request is about, under the ACLs of one moment. Its methods take stored names.
type subject struct {
	rules  ops.Rules // nil if the broker applies no ACLs
	who    api.Caller
	tenant tenancy.Key
	caller ops.Permissions // of who asks; zero if rules is nil
}

// Rules implements ops.Authority.
func (s *subject) Rules() ops.Rules { return s.rules }

// Refused implements ops.Authority. A question is no attempt, so it records nothing.
func (*subject) Refused(api.Caller, api.Operation, api.ResourceType, string) {}

func (s *subject) permissions() ops.Permissions { return ops.Permissions{Authority: s, Who: &s.who} }

func (s *subject) principal() string {
	return api.Principal{Type: s.who.Principal.Type, Name: tenancy.Local(s.who.Principal.Name)}.String()
}

func (s *subject) granted(need destination.Access) bool {
	return need.Granted(s.rules, s.who.Principal, s.who.Host)
}

func newCheck(op api.Operation, t api.ResourceType, name string) Check {
	if t != api.ResourceMQTTTopic { // MQTT topics have no prefix
		name = tenancy.Local(name)
	}
	return Check{Operation: op, Type: t, Name: name}
}

func (c *Check) because(r Reason) { c.Reason, c.Text = r, sentences[r] }

func (s *subject) resource(op api.Operation, t api.ResourceType, name string) Check {
	return s.check(op, t, name, func() bool { return s.rules.Allows(&s.who, op, t, name) })
}

// access explains the decision on a queue, an exchange or a JMS topic.
func (s *subject) access(need destination.Access) Check {
	var also []string
	if need.Scope == destination.OneTopic { // an ACL of the exchange covers all its keys
		also = append(also, destination.Name{VHost: need.Name.VHost, Name: destination.TopicExchange}.Topic())
	}
	c := s.check(need.Op, api.ResourceTopic, need.Resource(), func() bool { return s.granted(need) }, also...)
	switch {
	case c.Reason == NoACLNeeded && !need.Implied:
		c.because(Permission)
	case c.Reason == NoMatch && s.rules.Account(s.who.Principal) != nil:
		c.Text += " No RabbitMQ permission of the user covers it."
	}
	return c
}

// check takes the decision from decide, and looks for the reason among the entries for name and for also.
func (s *subject) check(op api.Operation, t api.ResourceType, name string, decide func() bool, also ...string) Check {
	c := newCheck(op, t, name)
	if s.rules == nil {
		c.Allowed = true
		c.because(AuthorizationOff)
		return c
	}
	c.Allowed = decide()
	allowing, denying := s.matching(op, t, c.Name, also)
	namesOperation := func(a api.ACL) bool { return a.Operation == op || a.Operation == api.OpAll }
	super := c.Allowed && s.rules.IsSuperUser(&s.who)
	switch {
	case super && s.tenant == tenancy.Default:
		c.because(SuperUser)
	case super:
		c.because(TenantAdministrator)
	case c.Allowed && slices.ContainsFunc(allowing, namesOperation):
		c.ACLs = allowing
		c.because(AllowingACL)
	case c.Allowed && len(allowing) > 0:
		c.ACLs = allowing
		c.because(ImpliedOperation)
	case c.Allowed:
		c.because(NoACLNeeded)
	case len(denying) > 0:
		c.ACLs = denying
		c.because(DenyingACL)
	case s.isRestricted(op, t, name):
		c.because(Restricted)
	default:
		c.Suggestion = &api.ACL{Type: t, Name: c.Name, Pattern: api.PatternLiteral, Principal: s.principal(), Host: "*",
			Operation: op, Permission: api.Allow}
		c.because(NoMatch)
	}
	c.ACLs = c.ACLs[:min(len(c.ACLs), aclsMax)]
	return c
}

// isRestricted reports whether the authorizer denies a topic although no entry for its name does.
func (s *subject) isRestricted(op api.Operation, t api.ResourceType, name string) bool {
	if t != api.ResourceTopic {
		return false
	}
	_, denied := s.rules.OnTopic(s.who.Principal, s.who.Host, op, name)
	return denied
}

// matching takes local without a tenant's prefix, and stored names in also.
func (s *subject) matching(
	op api.Operation, t api.ResourceType, local string, also []string,
) (allowing, denying []api.ACL) {
	m, ok := s.rules.(Matcher)
	if !ok {
		return nil, nil
	}
	entries := m.Matching(&s.who, op, t, local)
	for _, name := range also {
		for _, a := range m.Matching(&s.who, op, t, tenancy.Local(name)) {
			if !slices.Contains(entries, a) {
				entries = append(entries, a)
			}
		}
	}
	for _, a := range entries {
		if a.Permission == api.Deny {
			denying = append(denying, a)
		} else {
			allowing = append(allowing, a)
		}
	}
	return allowing, denying
}
