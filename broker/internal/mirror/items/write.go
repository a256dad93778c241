package items

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/acl"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/quota"
)

// changesMax bounds the changes in one command. The largest catalog objects then take half of what a command may have.
const changesMax = 100

// The order of changes. Whatever takes permissions away comes before whatever gives them.
const (
	rankTenant = iota
	rankRestrict
	rankOther
	rankPermit
)

func (c change) rank() int {
	kind, _, name := c.key.split()
	var a api.ACL
	switch {
	case c.old == nil && c.value == nil:
		return rankOther
	case kind == tenantKind:
		return rankTenant
	case (kind == userKind || isAccount(kind, name)) && c.value == nil:
		return rankRestrict
	case isAccount(kind, name):
		return rankPermit
	case kind != aclKind:
		return rankOther
	case json.Unmarshal([]byte(name), &a) == nil && (a.Permission == api.Allow) == (c.value == nil):
		return rankRestrict
	}
	return rankPermit
}

// write stores changes, and names those that this cluster refuses.
func (p *pass) write(ctx context.Context, changes []change) error {
	var ranks [rankPermit + 1][]change
	for _, c := range changes {
		ranks[c.rank()] = append(ranks[c.rank()], c)
	}
	restricted := true
	for rank, list := range ranks {
		if rank == rankPermit && !restricted {
			p.warn("no further permission is copied while a denial cannot be")
			return nil
		}
		if rank != rankTenant {
			list = slices.DeleteFunc(list, p.lacksTenant)
		}
		for chunk := range slices.Chunk(list, changesMax) {
			complete, err := p.writeChunk(ctx, chunk)
			if err != nil {
				return err
			}
			restricted = restricted && (complete || rank != rankRestrict)
		}
	}
	return nil
}

// lacksTenant reports whether an item cannot be added because its tenant was refused, which has been reported.
func (p *pass) lacksTenant(c change) bool {
	_, tenant, _ := c.key.split()
	return c.value != nil && tenant != tenancy.Default && p.state().Tenant(tenant) == nil
}

// writeChunk tries the changes of a refused command one at a time. It reports whether all were accepted.
func (p *pass) writeChunk(ctx context.Context, chunk []change) (complete bool, _ error) {
	cmd, err := commandFor(chunk)
	if err == nil && len(cmd.Tenants) > 0 {
		err = p.cfg.CheckTenants(ctx)
	}
	if err == nil {
		err = p.propose(ctx, cmd)
	}
	if err == nil {
		return true, nil
	}
	if code := api.CodeOf(err); code.Retriable() || code == api.CodeInternal {
		return false, err
	}
	if err := p.round.Check(); err != nil {
		return false, err
	}
	if len(chunk) == 1 {
		p.lose(chunk[0].key, err)
		return false, nil
	}
	complete = true
	for i := range chunk {
		accepted, err := p.writeChunk(ctx, chunk[i:i+1])
		if err != nil {
			return false, err
		}
		complete = complete && accepted
	}
	return complete, nil
}

func (p *pass) propose(ctx context.Context, cmd *metadata.MirrorItems) error {
	cmd.Link, cmd.Revision = p.link.Name, p.link.Revision
	return p.cfg.Route.Change(ctx, cmd)
}

var errMalformed = api.Errorf(api.CodeInvalidRequest, "the source has sent a malformed item")

func commandFor(changes []change) (*metadata.MirrorItems, error) {
	cmd := &metadata.MirrorItems{Cluster: metadata.AlterBroker{Set: map[string]string{}},
		Topics: map[string][]catalog.Write{}}
	for _, c := range changes {
		if c.value == nil {
			cmd.Unmark = append(cmd.Unmark, string(c.key))
		} else {
			cmd.Mark = append(cmd.Mark, string(c.key))
		}
		if c.value == nil && c.old == nil { // only the mark was left
			continue
		}
		named, err := c.addTo(cmd)
		if errors.As(err, new(*api.Error)) {
			return nil, err
		}
		if err != nil || named.Key != c.key {
			return nil, errMalformed
		}
	}
	return cmd, nil
}

// decode leaves v as it is if there is no value.
func decode(value []byte, v any) error {
	if value == nil {
		return nil
	}
	return json.Unmarshal(value, v)
}

// addTo adds the change to a command. It returns the item that the command changes, whose key must be that of the
// change: otherwise a source could reach beyond the link's options.
func (c change) addTo(cmd *metadata.MirrorItems) (item, error) {
	switch kind, _, name := c.key.split(); kind {
	case tenantKind:
		return c.addTenant(cmd)
	case userKind:
		u := metadata.User{Name: name}
		err := decode(c.value, &u.Credentials)
		cmd.Users = append(cmd.Users, u)
		return userItem(&u), err
	case aclKind:
		return c.addACL(cmd, name)
	case quotaKind:
		return c.addQuota(cmd, name)
	case settingKind:
		return c.addSetting(cmd, name)
	default:
		return c.addObject(cmd, name)
	}
}

func (c change) addTenant(cmd *metadata.MirrorItems) (item, error) {
	var t metadata.Tenant
	err := json.Unmarshal(c.value, &t)
	cmd.Tenants = append(cmd.Tenants, t)
	return tenantItem(&t), err
}

func (c change) addACL(cmd *metadata.MirrorItems, name string) (item, error) {
	var a api.ACL
	err := json.Unmarshal([]byte(name), &a)
	if c.value == nil {
		cmd.ACLs.Remove = append(cmd.ACLs.Remove, a)
		return aclItem(a), err
	}
	cmd.ACLs.Add = append(cmd.ACLs.Add, a)
	return aclItem(a), cmp.Or(err, acl.Check(a))
}

func (c change) addQuota(cmd *metadata.MirrorItems, name string) (item, error) {
	var q api.QuotaChange
	var old map[string]float64
	err := cmp.Or(json.Unmarshal([]byte(name), &q.Entity), decode(c.value, &q.Set), decode(c.old, &old))
	for _, limit := range slices.Sorted(maps.Keys(old)) {
		if _, kept := q.Set[limit]; !kept {
			q.Unset = append(q.Unset, limit)
		}
	}
	if err == nil && c.value != nil {
		err = quota.Check(&q)
	}
	cmd.Quotas.Changes = append(cmd.Quotas.Changes, q)
	return quotaItem(api.Quota{Entity: q.Entity}), err
}

func (c change) addSetting(cmd *metadata.MirrorItems, name string) (item, error) {
	var value string
	err := decode(c.value, &value)
	if c.value != nil {
		cmd.Cluster.Set[name] = value
	} else {
		cmd.Cluster.Unset = append(cmd.Cluster.Unset, name)
	}
	return settingItem(name, value), err
}

func (c change) addObject(cmd *metadata.MirrorItems, name string) (item, error) {
	var n objectName
	err := json.Unmarshal([]byte(name), &n)
	writes := catalog.Writes([]api.ObjectWrite{{Kind: n.Kind, Name: n.Name, Value: c.value}})
	if n.Topic == "" {
		cmd.Cluster.Objects = append(cmd.Cluster.Objects, writes...)
	} else {
		cmd.Topics[n.Topic] = append(cmd.Topics[n.Topic], writes...)
	}
	return objectItem(n, nil), err
}
