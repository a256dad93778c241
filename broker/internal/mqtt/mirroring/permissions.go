package mirroring

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/filter"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// reader applies the ACLs of a mirror's user to the items of one tenant. The user may describe the cluster, and so may
// list the client IDs and the users of sessions.
type reader struct {
	*ops.Permissions
	tenant tenancy.Key
}

// Restrict removes what the mirror's user could not read as a client. ok is false if the page has nothing left and ends
// at a name that the user may not see. The caller then answers with the page that follows: see Continue.
func (p *Page) Restrict(who *ops.Permissions, after state.Item) (ok bool) {
	if who == nil || who.Rules().IsSuperUser(who.Who) {
		return true
	}
	r := reader{who, after.Tenant}
	p.Entries = slices.DeleteFunc(p.Entries, func(e Entry) bool {
		denied := !r.mayReadEntry(e)
		p.Denied = p.Denied || denied && (len(e.Body) > 0 || e.Loss != noLoss)
		return denied
	})
	if !p.More() || r.maySee(p.Last) {
		return true
	}
	last := after
	for _, e := range p.Entries {
		if e.Item.Compare(last) > 0 {
			last = e.Item
		}
	}
	if last == after {
		return false
	}
	p.Last = last
	return true
}

// Continue extends the range back over a page that Restrict has rejected, which may be nil.
func (p *Page) Continue(skipped *Page) {
	if skipped != nil {
		p.Mark, p.Full = skipped.Mark, p.Full && skipped.Full
		p.Denied, p.UsesDefault = p.Denied || skipped.Denied, p.UsesDefault || skipped.UsesDefault
	}
}

// mayRead takes a topic name or a filter, which may be shared.
func (r reader) mayRead(name string) bool {
	share, pattern := filter.SplitShared(name)
	if r.tenant != r.Tenant() || share != "" && !r.May(api.OpDescribe, api.ResourceGroup, r.tenant.Qualify(share)) {
		return false
	}
	if topic, _, named := mqtt.SplitNamed(pattern); named {
		return r.May(api.OpRead, api.ResourceTopic, r.tenant.Qualify(topic))
	}
	return r.Rules().AllowsFilter(r.Who, api.OpRead, pattern)
}

func (r reader) maySee(item state.Item) bool {
	if item.Kind == state.SessionItem {
		return r.tenant == r.Tenant()
	}
	return r.mayRead(item.Name)
}

func (r reader) mayReadEntry(e Entry) bool {
	if !r.maySee(e.Item) {
		return false
	}
	if e.Item.Kind != state.SessionItem || len(e.Body) == 0 {
		return true
	}
	var x state.Session
	if state.Decode(e.Body, &x) != nil || x.Will != nil && !r.mayRead(x.Will.Topic) {
		return false
	}
	for name := range x.Subscriptions {
		if !r.mayRead(name) {
			return false
		}
	}
	for _, f := range x.Flights {
		if f.RetainedTopic != "" && !r.mayRead(f.RetainedTopic) {
			return false
		}
	}
	return true
}
