package metadata

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// MirrorCopies lists what a link has copied from its source. A link removes nothing else.
type MirrorCopies struct {
	ACLs   []api.ACL `json:"acls,omitempty"`
	Groups []string  `json:"groups,omitempty"` // those whose settings follow the source, sorted
	// Items has the sorted keys of the copies that MirrorItems has made. Adopted is the Mirror.PeerAttempt of the last
	// switchover after which this cluster took its own items as copies.
	Items   []string `json:"items,omitempty"`
	Adopted uint64   `json:"adopted,omitempty"`
}

// MirrorCopy changes ACLs or a group's settings for a link that still has the revision, and updates its MirrorCopies.
type MirrorCopy struct {
	Link     string      `json:"link"`
	Revision uint64      `json:"revision"`
	ACLs     AlterACLs   `json:"acls,omitzero"`
	Group    *AlterGroup `json:"group,omitempty"`
}

func (*MirrorCopy) kind() string { return "mirror-copy" }

func (c *MirrorCopy) check(s *State) error {
	if c.Group != nil {
		return c.Group.check(s)
	}
	return c.ACLs.check(s)
}

func (c *MirrorCopy) apply(ch *change) (Result, error) {
	switch err := ch.s.CheckMirror(c.Link, c.Revision); {
	case err != nil:
		return Result{}, err
	case ch.s.Mirrors[c.Link] == nil:
		return Result{}, api.Errorf(api.CodeInvalidRequest, "the command names no mirror")
	case c.Group != nil:
		return c.applyGroup(ch)
	}
	return c.applyACLs(ch)
}

func (c *MirrorCopy) applyGroup(ch *change) (Result, error) {
	if res, err := c.Group.apply(ch); err != nil || res.Skipped > 0 {
		return res, err
	}
	ch.markCopied(c.Link, c.Group.Group, ch.s.Group(c.Group.Group) != nil)
	return Result{}, nil
}

// markCopied adds a group to those that a link has copied, or removes it.
func (ch *change) markCopied(link, group string, copied bool) {
	groups := ch.s.Mirrors[link].Copied.Groups
	switch i, found := slices.BinarySearch(groups, group); {
	case copied && !found:
		ch.ownCopies(link).Groups = slices.Concat(groups[:i], []string{group}, groups[i:])
	case found && !copied:
		ch.ownCopies(link).Groups = slices.Concat(groups[:i], groups[i+1:])
	}
}

// applyACLs never takes over an ACL that was made in this cluster. One that several links have copied stays until the
// last of them removes it.
func (c *MirrorCopy) applyACLs(ch *change) (Result, error) {
	add, copied := withoutACLs(c.ACLs.Add, ch.s.LocalACLs()), ch.ownCopies(c.Link)
	remove := copied.ACLs
	copied.ACLs = append(withoutACLs(copied.ACLs, slices.Concat(c.ACLs.Remove, add)), add...)
	for _, m := range ch.s.Mirrors {
		remove = withoutACLs(remove, m.Copied.ACLs)
	}
	return (&AlterACLs{Add: add, Remove: remove}).alter(ch)
}

// LocalACLs returns the ACLs that no link has copied.
func (s *State) LocalACLs() []api.ACL {
	out := s.ACLs
	for _, m := range s.Mirrors {
		out = withoutACLs(out, m.Copied.ACLs)
	}
	return out
}

// releaseACLs takes ACLs that an administrator adds or removes out of the copies of all links.
func (ch *change) releaseACLs(acls []api.ACL) {
	for name, m := range ch.s.Mirrors {
		if left := withoutACLs(m.Copied.ACLs, acls); len(left) < len(m.Copied.ACLs) {
			ch.ownCopies(name).ACLs = left
		}
	}
}

// ownCopies lets the change replace the lists of a link. Their elements are still shared with the old State.
func (ch *change) ownCopies(link string) *MirrorCopies {
	m := *ch.s.Mirrors[link]
	ch.s.Mirrors, ch.dirty = cloneMap(ch.s.Mirrors), true
	ch.s.Mirrors[link] = &m
	return &m.Copied
}

func withoutACLs(all, some []api.ACL) []api.ACL {
	drop := make(map[api.ACL]bool, len(some))
	for _, a := range some {
		drop[a] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(a api.ACL) bool { return drop[a] })
}
