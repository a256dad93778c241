package items

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// listBytesMax bounds the items of a source. It exceeds what the limits of the metadata allow.
const listBytesMax = 128 << 20

var errChanged = errors.New("it changed at the source while it was read")

// settled describes both clusters after a round that had nothing to write, with what that round reported.
type settled struct {
	source, target string
	reports
}

// reports has the lines for Round.Warn and Round.Lose.
type reports struct{ warnings, losses []string }

// reportsMax bounds each list of reports, and exceeds what a status shows.
const reportsMax = 200

// pass is one call of Follow.
type pass struct {
	*Copier
	round module.Round
	link  *metadata.Mirror
	scope scope
	reports
}

// Follow implements module.Copier.
func (c *Copier) Follow(ctx context.Context, r module.Round) error {
	_, err := c.FollowTenants(ctx, r)
	return err
}

// FollowTenants is Follow. It also returns the tenants that both clusters have, and that the link covers.
func (c *Copier) FollowTenants(ctx context.Context, r module.Round) ([]tenancy.Key, error) {
	p := &pass{Copier: c, round: r, link: r.Link(), scope: c.scope(r.Link().Options, r.Topics())}
	if err := p.adopt(ctx); err != nil {
		return nil, err
	}
	ours := p.scope.list(p.state())
	known, _ := r.Recall().(settled)
	if known.target != digest(ours) {
		known = settled{}
	}
	theirs, err := p.fetch(ctx, request{Known: known.source})
	if err != nil {
		return nil, err
	}
	if theirs.Token == known.source {
		p.reports = known.reports
	} else if err := p.update(ctx, ours, theirs); err != nil {
		return nil, err
	}
	for _, line := range p.warnings {
		r.Warn("%s", line)
	}
	for _, line := range p.losses {
		r.Lose("%s", line)
	}
	for _, k := range theirs.Hidden {
		r.Lose("items of kind %.32q, because the mirror's user may not read them at the source", k)
	}
	missing := func(k tenancy.Key) bool { return p.state().Tenant(k) == nil || !p.scope.tenants(k) }
	return slices.DeleteFunc(theirs.Tenants, missing), nil
}

func (p *pass) update(ctx context.Context, ours []item, theirs reply) error {
	changes := p.compare(ours, theirs)
	if len(changes) == 0 {
		p.round.Remember(settled{theirs.Token, digest(ours), p.reports})
		return nil
	}
	return p.write(ctx, changes)
}

func (p *pass) state() *metadata.State { return p.cfg.Route.Metadata.Latest() }

// copies is current, unlike p.link.Copied.
func (p *pass) copies() metadata.MirrorCopies {
	if m := p.state().Mirrors[p.link.Name]; m != nil {
		return m.Copied
	}
	return p.link.Copied
}

// fetch returns all pages as one reply.
func (p *pass) fetch(ctx context.Context, req request) (all reply, _ error) {
	req.Link, req.Options = p.link.Name, p.link.Options
	for bytes := 0; ; req.From = len(all.Items) {
		data, err := p.round.Fetch(ctx, p.round.Topics(), encode(req))
		if err != nil {
			return all, err
		}
		var next reply
		if err := json.Unmarshal(data, &next); err != nil {
			return all, fmt.Errorf("the source's reply: %w", err)
		}
		for _, it := range next.Items {
			bytes += it.size()
		}
		switch {
		case next.Token == "" || next.More && len(next.Items) == 0 || bytes > listBytesMax:
			return all, fmt.Errorf("the source's reply is incomplete, or exceeds %d MiB", listBytesMax>>20)
		case req.From > 0 && next.Token != all.Token:
			return all, errChanged
		}
		next.Items = append(all.Items, next.Items...)
		all = next
		if !all.More {
			return all, nil
		}
	}
}

// adopt runs once after each switchover, at the old source. The cluster's copier does it for both.
func (p *pass) adopt(ctx context.Context) error {
	if p.ofTopics || p.link.PeerAttempt == 0 || p.copies().Adopted == p.link.PeerAttempt {
		return nil
	}
	former, err := p.fetch(ctx, request{Former: true})
	if err != nil || len(former.Hidden) > 0 { // a later round tries again
		return err
	}
	theirs, err := p.fetch(ctx, request{})
	if err != nil {
		return err
	}
	candidates := valuesOf(former.Items)
	for _, it := range theirs.Items {
		if it.Value == nil { // another link still copies it from here
			delete(candidates, it.Key)
		}
	}
	var marks []string
	for _, k := range slices.Sorted(maps.Keys(candidates)) {
		marks = append(marks, string(k))
	}
	for chunk := range slices.Chunk(marks, 10*changesMax) {
		if err := p.propose(ctx, &metadata.MirrorItems{Mark: chunk}); err != nil {
			return err
		}
	}
	return p.propose(ctx, &metadata.MirrorItems{Adopted: p.link.PeerAttempt})
}

func valuesOf(all []item) map[key][]byte {
	values := make(map[key][]byte, len(all))
	for _, it := range all {
		values[it.Key] = it.Value
	}
	return values
}

// change makes one item equal to the source's. It removes the item if value is nil, and only the item's mark
// if old is nil too.
type change struct {
	key        key
	old, value []byte
}

// compare returns the changes that make the target's copies equal to the source's items.
func (p *pass) compare(ours []item, theirs reply) (changes []change) {
	have, want := valuesOf(ours), valuesOf(theirs.Items)
	for _, it := range theirs.Items {
		c := change{it.Key, have[it.Key], it.Value}
		switch {
		case !p.scope.covers(it.Key):
		case it.Value == nil && p.isMarked(it.Key) && p.state().ClusterID < p.link.SourceClusterID:
			changes = append(changes, change{key: it.Key})
		case it.Value != nil && p.takes(c):
			changes = append(changes, c)
		}
	}
	p.warnOfOwnAccess(ours, want, theirs.Hidden)
	for _, k := range p.removable() {
		kind, _, _ := k.split()
		if _, exists := want[k]; exists || slices.Contains(theirs.Hidden, kind) {
			continue
		}
		if kind == tenantKind && have[k] != nil {
			p.warn("%s was deleted at the source; its topics are kept", k)
			continue
		}
		changes = append(changes, change{key: k, old: have[k]})
	}
	return changes
}

// warnOfOwnAccess names the users and ACLs that only this cluster has. After a failover they may be what the new source
// has revoked since.
func (p *pass) warnOfOwnAccess(ours []item, want map[key][]byte, hidden []kind) {
	var own []key
	for _, it := range ours {
		kind, _, name := it.Key.split()
		_, shared := want[it.Key]
		grants := (kind == userKind || kind == aclKind || isAccount(kind, name)) && !slices.Contains(hidden, kind)
		if grants && !shared && !p.isMarked(it.Key) && !p.isSuperUser(it.Key) {
			own = append(own, it.Key)
		}
	}
	if len(own) > 0 {
		p.warn("this cluster keeps users or ACLs that the source lacks (%d, such as %s)", len(own), own[len(own)-1])
	}
}

func (p *pass) isMarked(k key) bool {
	_, found := slices.BinarySearch(p.copies().Items, string(k))
	return found
}

// removable returns the keys of the copies, in order. It includes those that were deleted here and still have a mark.
func (p *pass) removable() (keys []key) {
	for _, marked := range p.copies().Items {
		k := key(marked)
		kind, _, name := k.split()
		orphaned := p.ofTopics && kind == topicObjectKind && p.state().Topic(topicOf(name)) == nil
		if orphaned || p.scope.covers(k) && !p.isSuperUser(k) {
			keys = append(keys, k)
		}
	}
	return keys
}

// takes reports whether the target must write an item of the source. It names an item that differs and stays.
func (p *pass) takes(c change) bool {
	kind, tenant, name := c.key.split()
	switch {
	case p.isSuperUser(c.key):
		return false
	case bytes.Equal(c.old, c.value):
		return !p.isMarked(c.key)
	case c.old == nil, kind == topicObjectKind, tenant != tenancy.Default,
		copiedFrom(p.state(), p.link.SourceClusterID, c.key):
		return true
	case kind == settingKind, kind == quotaKind, kind == userKind && name == p.link.Source.User:
		p.warn("%s differs from the source's, and is kept", c.key)
	default:
		p.lose(c.key, errors.New("this cluster has its own; delete that to get the copy"))
	}
	return false
}

func (p *pass) isSuperUser(k key) bool {
	kind, _, name := k.split()
	return kind == userKind && slices.Contains(p.cfg.SuperUsers, api.Principal{Type: api.UserPrincipal, Name: name})
}

func (p *pass) warn(format string, args ...any) {
	if len(p.warnings) < reportsMax {
		p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
	}
}

func (p *pass) lose(k key, reason error) {
	if len(p.losses) < reportsMax {
		p.losses = append(p.losses, fmt.Sprintf("%.300s: %v", k, reason))
	}
}
