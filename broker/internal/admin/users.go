package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/metadata"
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

// DescribeUsers implements api.Users.
func (ad *Admin) DescribeUsers(ctx context.Context, names []string) ([]api.User, error) {
	ad.route.Sync(ctx)
	var out []api.User
	for name, u := range ad.node.Latest().Users {
		if names != nil && !slices.Contains(names, name) {
			continue
		}
		d := api.User{Name: name, Iterations: map[api.Mechanism]int{}}
		for m, c := range u.Credentials {
			d.Iterations[m] = c.Iterations
		}
		out = append(out, d)
	}
	slices.SortFunc(out, func(x, y api.User) int { return strings.Compare(x.Name, y.Name) })
	return out, nil
}

// AlterUser implements api.Users.
func (ad *Admin) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	set, err := StoredCredentials(req.Name, req.Set)
	if err != nil {
		return err
	}
	return ad.route.Change(ctx, &metadata.AlterUser{Name: req.Name, Set: set, Remove: req.Remove})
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
