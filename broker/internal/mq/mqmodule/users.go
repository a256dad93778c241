package mqmodule

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// users implements mqadmin.Users on the metadata.
type users struct {
	host     *module.Host
	topology *topology.Topology
}

func (u users) ListUsers(ctx context.Context, name string) ([]mqadmin.User, error) {
	s, err := u.host.Route.UpToDate(ctx)
	if err != nil {
		return nil, err
	}
	if name != "" {
		one, err := u.describeWithACLs(s, name)
		return []mqadmin.User{one}, err
	}
	names := slices.Collect(maps.Keys(s.Users))
	for _, o := range s.Catalog.Of(catalog.Cluster()) {
		if o.Kind == account.Kind.Name {
			names = append(names, o.Name)
		}
	}
	tenant := tenancy.FromContext(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return tenancy.Of(name) != tenant })
	slices.Sort(names)
	var list []mqadmin.User
	for _, name := range slices.Compact(names) {
		described, err := u.describe(s, name)
		if err != nil {
			return nil, err
		}
		list = append(list, described)
	}
	return list, nil
}

func (u users) Identify(_ context.Context, name string) (mqadmin.Identity, error) {
	described, err := u.describeWithACLs(u.host.Route.Metadata.Latest(), name)
	return mqadmin.Identity{User: described, ListsUsers: true}, err
}

func (u users) describe(s *metadata.State, name string) (mqadmin.User, error) {
	entry, err := account.Kind.Get(s.Catalog.Of(catalog.Cluster()), name)
	out := mqadmin.User{Name: name, Account: entry.Value, HasAccount: entry.Version != 0}
	if t := s.Tenant(tenancy.Of(name)); t != nil {
		out.Super = slices.Contains(t.Admins, tenancy.Local(name))
	} else {
		out.Super = slices.Contains(u.host.SuperUsers, api.Principal{Type: api.UserPrincipal, Name: name})
	}
	if stored := s.Users[name]; stored != nil {
		out.Password = mqadmin.PlainPassword
		if importedhash.Algorithm(stored.Credentials[api.ScramSHA512].Salt) == importedhash.SHA512 {
			out.Password = mqadmin.SHA512Password
		}
	}
	return out, err
}

func (u users) describeWithACLs(s *metadata.State, name string) (mqadmin.User, error) {
	out, err := u.describe(s, name)
	principal := api.Principal{Type: api.UserPrincipal, Name: name}.String()
	out.HasACLs = slices.ContainsFunc(s.ACLs,
		func(a api.ACL) bool { return a.Principal == principal && a.Permission == api.Allow })
	return out, err
}

// ChangeUser checks the virtual hosts before and after its command, because they are not in the metadata. So no
// permission outlasts a concurrent deletion of its virtual host, unless this broker fails in between.
func (u users) ChangeUser(ctx context.Context, c mqadmin.UserChange) (created bool, _ error) {
	tenant := tenancy.Of(c.Name)
	for _, vhost := range c.Edit.VHosts() {
		if tenancy.Of(vhost) != tenancy.Default { // the name must not reach into another tenant
			return false, mq.Refuse(mq.NotFound, "vhost %s not found", vhost)
		}
		if err := u.topology.RequireVHost(ctx, tenant.Qualify(vhost)); err != nil {
			return false, err
		}
	}
	err := u.host.Route.ChangeWith(ctx, func(s *metadata.State) (metadata.Command, error) {
		if c.Recheck != nil {
			if err := c.Recheck(); err != nil {
				return nil, err
			}
		}
		current, err := u.describe(s, c.Name)
		if err != nil {
			return nil, err
		}
		created = !current.Exists()
		return planChange(s, current, c)
	})
	if gone := c.Delete && (err == nil || mq.RefusalOf(err) == mq.NotFound); gone { // any name can have limits
		if err := u.topology.DeleteUserLimits(ctx, c.Name); err != nil {
			return false, err
		}
	}
	if err != nil {
		return false, err
	}
	for _, vhost := range c.Edit.VHosts() {
		if err := u.topology.RequireVHost(ctx, tenant.Qualify(vhost)); mq.RefusalOf(err) == mq.NotFound {
			return false, cmp.Or(u.topology.RevokePermissions(ctx, tenant.Qualify(vhost)), err)
		}
	}
	return created, nil
}

func planChange(s *metadata.State, current mqadmin.User, c mqadmin.UserChange) (metadata.Command, error) {
	if !current.Exists() && (!c.Create || c.Delete) {
		return nil, mq.Refuse(mq.NotFound, "user '%s' not found", c.Name)
	}
	if err := c.Check(current.Account); err != nil {
		return nil, err
	}
	cmd := &metadata.AlterAccount{Name: c.Name, SetCredentials: c.Delete || c.Password != nil,
		Version: account.Kind.Version(s.Catalog.Of(catalog.Cluster()), c.Name), CountMax: account.Kind.CountMax}
	next := current.Account.With(c.Edit)
	if !c.Delete {
		cmd.Account = account.Kind.Put(c.Name, next).Value
	}
	if !c.Delete && c.Password != nil {
		var err error
		if cmd.Credentials, err = credentialsFor(*c.Password, s.Users[c.Name]); err != nil {
			return nil, err
		}
	}
	for m, credential := range cmd.Credentials {
		credential.SetByTag = c.ByTag
		cmd.Credentials[m] = credential
	}
	onlyPassword := len(next.Tags)+len(next.Permissions)+len(next.Topics) == 0 && len(cmd.Credentials) > 0
	// ByTag can be set below the level if the caller's ACLs have changed during the call. AlterAccount is then refused.
	if s.Level < feature.HostPermissions && onlyPassword && !current.Exists() && !c.ByTag {
		return &metadata.AlterUser{Name: c.Name, Set: cmd.Credentials}, nil
	}
	return cmd, nil
}
