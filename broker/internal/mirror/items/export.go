package items

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/route"
)

// The names of the copiers.
const (
	// ClusterName copies what belongs to no topic. It runs before topics are created, because they need their tenants.
	ClusterName = "cluster"
	// TopicsName copies the catalog objects of topics.
	TopicsName = "catalog"
)

// patternBytesMax bounds the pattern for tenants in a request.
const patternBytesMax = 1024

// Config has what the copiers need of their broker.
type Config struct {
	Route      *route.Router
	SuperUsers []api.Principal
	// CheckTenants fails if this cluster cannot have tenants.
	CheckTenants func(context.Context) error
}

// Copier implements module.Copier.
type Copier struct {
	cfg      Config
	ofTopics bool
}

// New returns the copiers ClusterName and TopicsName.
func New(cfg Config) (cluster, topics *Copier) { return &Copier{cfg, false}, &Copier{cfg, true} }

// Name implements module.Copier.
func (c *Copier) Name() string {
	if c.ofTopics {
		return TopicsName
	}
	return ClusterName
}

// request asks for one page of the source's items.
type request struct {
	Link    string
	Options metadata.MirrorOptions
	// Known is the Token of an earlier reply. If it is still current, the reply has no items.
	Known string
	// From is the index of the first item.
	From int
	// Former asks for the keys that the source's link of the same name has copied, instead of its items.
	Former bool
}

type reply struct {
	Token string
	// Items has a nil value for each item that the source has copied from the target.
	Items []item
	More  bool
	// Hidden has the kinds of which the mirror's user may not read all.
	Hidden []kind
	// Tenants has those that the options cover, and that the mirror's user may copy.
	Tenants []tenancy.Key
}

// Export implements module.Copier.
func (c *Copier) Export(_ context.Context, e module.Export) ([]byte, error) {
	var req request
	if json.Unmarshal(e.Request, &req) != nil || req.From < 0 || len(req.Options.Tenants) > patternBytesMax {
		return nil, api.Errorf(api.CodeInvalidRequest, "invalid request for the state of kind %q", c.Name())
	}
	s := c.cfg.Route.Metadata.Latest()
	var all []item
	if req.Former {
		all = formerItems(s.Mirrors[req.Link], e.TargetClusterID)
	} else {
		all = withoutReturning(c.scope(req.Options, e.Topics).list(s), s, e.TargetClusterID)
	}
	all, out := visible(all, e)
	out.Token = digest(all)
	if out.Token != req.Known {
		out.Items, out.More = page(all[min(req.From, len(all)):])
	}
	if slices.ContainsFunc(out.Items, hasCredentials) {
		c.cfg.Route.Logger.Info("sending the credentials of users to a mirror", "cluster", e.TargetClusterID)
	}
	return json.Marshal(out)
}

func hasCredentials(it item) bool {
	kind, _, _ := it.Key.split()
	return kind == userKind && it.Value != nil
}

func formerItems(link *metadata.Mirror, target string) (all []item) {
	if link == nil || link.SourceClusterID != target {
		return nil
	}
	for _, k := range link.Copied.Items {
		all = append(all, item{Key: key(k)})
	}
	return all
}

// withoutReturning removes the values of the items that this cluster is copying from the target.
func withoutReturning(all []item, s *metadata.State, target string) []item {
	for i := range all {
		if copiedFrom(s, target, all[i].Key) {
			all[i].Value = nil
		}
	}
	return all
}

// copiedFrom reports whether a link that follows a cluster has copied an item.
func copiedFrom(s *metadata.State, cluster string, k key) bool {
	for _, m := range s.Mirrors {
		_, found := slices.BinarySearch(m.Copied.Items, string(k))
		if found && m.SourceClusterID == cluster && m.Mode() == metadata.MirrorFollowing {
			return true
		}
	}
	return false
}

// visible returns the items that the mirror's user may read, and a reply with Hidden and Tenants.
func visible(all []item, e module.Export) (shown []item, out reply) {
	for _, it := range all {
		kind, tenant, name := it.Key.split()
		switch {
		case !mayRead(e, kind, tenant, name):
			if !slices.Contains(out.Hidden, kind) {
				out.Hidden = append(out.Hidden, kind)
			}
			continue
		case kind == tenantKind:
			out.Tenants = append(out.Tenants, tenant)
		}
		shown = append(shown, it)
	}
	return shown, out
}

// mayRead asks for a super user where the item has secrets or belongs to a tenant. The secret key with which a user
// signs AWS requests can be computed from the stored credentials, so a broker that does not authenticate every client
// sends none.
func mayRead(e module.Export, k kind, tenant tenancy.Key, name string) bool {
	switch {
	case e.Permissions == nil:
		return k != userKind
	case k == topicObjectKind:
		return e.May(api.OpDescribeConfigs, api.ResourceTopic, topicOf(name))
	case k == userKind, k == aclKind, isAccount(k, name), tenant != tenancy.Default:
		return e.IsSuperUser()
	}
	return e.May(api.OpDescribeConfigs, api.ResourceCluster, api.ClusterName)
}

// page returns the first items, and whether more follow.
func page(all []item) (_ []item, more bool) {
	bytes := 0
	for i, it := range all {
		if bytes >= module.ExportPageBytes {
			return all[:i], true
		}
		bytes += it.size()
	}
	return all, false
}

// size includes what an item costs besides its bytes.
func (it item) size() int { return 64 + len(it.Key) + len(it.Value) }
