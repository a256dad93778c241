package metadata

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// maxACLs bounds State.ACLs: each broker looks through those that concern a resource at each request for it.
const maxACLs = 20_000

// AlterACLs adds and removes entries. Those that are there already, or not there, are left as they are.
type AlterACLs struct {
	Add    []api.ACL `json:"add,omitempty"`
	Remove []api.ACL `json:"remove,omitempty"`
}

func (*AlterACLs) kind() string { return "alter-acls" }

func (c *AlterACLs) check(s *State) error {
	if n := len(s.ACLs) + len(c.Add); len(c.Add) > 0 && n > maxACLs {
		return api.Errorf(api.CodePolicyViolation,
			"there would be %d access control entries, at most %d are allowed: use prefixed patterns", n, maxACLs)
	}
	return nil
}

func (c *AlterACLs) apply(ch *change) (Result, error) {
	ch.releaseACLs(slices.Concat(c.Add, c.Remove))
	return c.alter(ch)
}

func (c *AlterACLs) alter(ch *change) (Result, error) {
	had := map[api.ACL]bool{}
	for _, a := range c.Remove {
		had[a] = true
	}
	next := slices.DeleteFunc(slices.Clone(ch.s.ACLs), func(a api.ACL) bool { return had[a] })
	clear(had)
	for _, a := range next {
		had[a] = true
	}
	for _, a := range c.Add {
		if !had[a] {
			had[a] = true
			next = append(next, a)
		}
	}
	if err := ch.s.admitACLs(c.Add, next); err != nil {
		return Result{}, err
	}
	if !slices.Equal(next, ch.s.ACLs) {
		ch.s.ACLs, ch.dirty = next, true
		ch.s.ACLRevision++
	}
	return Result{}, nil
}
