package admin

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/account"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/scram"
)

// Credential is how package auth finds what passwords are checked with. A credential with SetByTag does not count while
// its user administers the cluster, so its open sessions also end when the user is promoted.
func (ad *Admin) Credential(user string, m api.Mechanism) (auth.Credential, bool) {
	u := ad.node.Latest().Users[user]
	if u == nil {
		return auth.Credential{}, false
	}
	c, ok := u.Credentials[m]
	if c.SetByTag && ad.RulesNow().Administers(api.Principal{Type: api.UserPrincipal, Name: user}) {
		return auth.Credential{}, false
	}
	return auth.Credential{Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey}, ok
}

// ServerKey decrypts the ServerKey that Credential has left empty.
func (ad *Admin) ServerKey(user string, m api.Mechanism, storedKey []byte) ([]byte, error) {
	u := ad.node.Latest().Users[user]
	if u == nil || !bytes.Equal(u.Credentials[m].StoredKey, storedKey) {
		return nil, errors.New("the password has changed")
	}
	c, err := ad.node.OpenCredential(user, m, u.Credentials[m])
	return c.ServerKey, err
}

// DescribeUsers implements api.Users.
func (ad *Admin) DescribeUsers(ctx context.Context, names []string) ([]api.User, error) {
	ad.route.Sync(ctx)
	s := ad.node.Latest()
	var out []api.User
	for _, o := range s.Catalog.Of(catalog.Cluster()) {
		passwordless := o.Kind == account.Kind.Name && s.Users[o.Name] == nil
		if passwordless && (names == nil || slices.Contains(names, o.Name)) {
			out = append(out, api.User{Name: o.Name, Iterations: map[api.Mechanism]int{}})
		}
	}
	for name, u := range s.Users {
		if names != nil && !slices.Contains(names, name) {
			continue
		}
		d := api.User{Name: name, Iterations: map[api.Mechanism]int{}, Salts: map[api.Mechanism][]byte{}}
		for m, c := range u.Credentials {
			d.Iterations[m] = c.Iterations
			if len(c.Salt) == scram.LastingSaltBytes {
				d.Salts[m] = c.Salt
			}
		}
		out = append(out, d)
	}
	slices.SortFunc(out, func(x, y api.User) int { return strings.Compare(x.Name, y.Name) })
	return out, nil
}

// AlterUser implements api.Users.
func (ad *Admin) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	if req.Delete && len(req.Set) > 0 {
		return api.Errorf(api.CodeInvalidRequest, "user %q cannot both be deleted and get a password", req.Name)
	}
	if req.Delete {
		return ad.deleteUser(ctx, req.Name)
	}
	set, err := StoredCredentials(req.Name, req.Set)
	if err != nil {
		return err
	}
	if err := ad.keepSalts(ctx, req, set); err != nil {
		return err
	}
	err = ad.route.Change(ctx, &metadata.AlterUser{Name: req.Name, Set: set, Remove: req.Remove})
	if err != nil || len(set) > 0 || ad.node.Latest().Users[req.Name] != nil {
		return err
	}
	return ad.cfg.DeleteUserLimits(ctx, req.Name)
}

// keepSalts puts the credentials of req.SameSalt into set. A password that is set again gets the new salt, because
// setting it must end the user's sessions. So does a former password, whose sessions would otherwise be valid again.
func (ad *Admin) keepSalts(
	ctx context.Context, req api.AlterUserRequest, set map[api.Mechanism]metadata.Credential,
) error {
	offered, err := StoredCredentials(req.Name, req.SameSalt)
	if err != nil || len(offered) == 0 {
		return err
	}
	ad.route.Sync(ctx)
	u := ad.node.Latest().Users[req.Name]
	if u == nil {
		return nil
	}
	for m := range set {
		current, next := u.Credentials[m], offered[m]
		hashedAlike := bytes.Equal(current.Salt, next.Salt) && current.Iterations == next.Iterations
		usedBefore := bytes.Equal(current.StoredKey, next.StoredKey) || ad.cfg.Retired(req.Name, m, next.StoredKey)
		if hashedAlike && !usedBefore && len(next.Salt) == scram.LastingSaltBytes {
			set[m] = next
		}
	}
	return nil
}

// deleteUser changes the metadata first, so that revoking access does not depend on the routing registry. After a
// failure in between, a repeated call deletes the limits and reports CodeUnknownUser.
func (ad *Admin) deleteUser(ctx context.Context, name string) error {
	err := ad.route.ChangeWith(ctx, func(s *metadata.State) (metadata.Command, error) {
		if u := s.Users[name]; u != nil {
			return &metadata.AlterUser{Name: name, Remove: slices.Sorted(maps.Keys(u.Credentials))}, nil
		}
		version := account.Kind.Version(s.Catalog.Of(catalog.Cluster()), name)
		if version == 0 {
			return nil, api.Errorf(api.CodeUnknownUser, "there is no user %q", name)
		}
		return &metadata.AlterAccount{Name: name, Version: version, SetCredentials: true,
			CountMax: account.Kind.CountMax}, nil
	})
	if err != nil && api.CodeOf(err) != api.CodeUnknownUser {
		return err
	}
	if err := ad.cfg.DeleteUserLimits(ctx, name); err != nil {
		return err
	}
	return err
}

// StoredCredentials derives what the metadata keeps of a user's new credentials.
func StoredCredentials(user string, list []api.NewCredential) (map[api.Mechanism]metadata.Credential, error) {
	set := map[api.Mechanism]metadata.Credential{}
	for _, c := range list {
		stored, server, ok := auth.KeysOf(c.Mechanism, c.SaltedPassword)
		if !ok || len(c.SaltedPassword) == 0 {
			return nil, api.Errorf(api.CodeUnacceptableCredential,
				"the credential of user %q for %q lacks a password, or there is no such mechanism", user, c.Mechanism)
		}
		set[c.Mechanism] = metadata.Credential{Iterations: c.Iterations, Salt: c.Salt, StoredKey: stored, ServerKey: server}
	}
	return set, nil
}
