package broker

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// credential is how package auth finds what passwords are checked with.
func (b *Broker) credential(user string, m api.Mechanism) (auth.Credential, bool) {
	u := b.node.State().Users[user]
	if u == nil {
		return auth.Credential{}, false
	}
	c, ok := u.Credentials[m]
	return auth.Credential(c), ok
}

// makeFirstUser makes the user that a new cluster begins with if this broker is its first leader.
func (b *Broker) makeFirstUser() error {
	u := &metadata.AlterUser{Name: b.cfg.SuperUsers[0].Name, Set: map[api.Mechanism]metadata.Credential{}}
	for _, m := range []api.Mechanism{api.ScramSHA256, api.ScramSHA512} {
		c, err := auth.NewCredential(m, b.cfg.BootstrapPassword)
		if err != nil {
			return err
		}
		u.Set[m] = metadata.Credential(c)
	}
	b.firstUser, b.cfg.BootstrapPassword = u, ""
	return nil
}

// FirstUser is the name of the user whose password is Config.BootstrapPassword, if the cluster has begun with this
// broker's. It is known when the broker is ready.
func (b *Broker) FirstUser() (name string, ok bool) {
	if b.firstUser == nil {
		return "", false
	}
	name = b.firstUser.Name
	c, ok := b.credential(name, api.ScramSHA512)
	return name, ok && bytes.Equal(c.Salt, b.firstUser.Set[api.ScramSHA512].Salt)
}

// DescribeUsers implements api.Users.
func (b *Broker) DescribeUsers(ctx context.Context, names []string) ([]api.User, error) {
	b.route.Sync(ctx)
	var out []api.User
	for name, u := range b.node.State().Users {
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
func (b *Broker) AlterUser(ctx context.Context, req api.AlterUserRequest) error {
	cmd := &metadata.AlterUser{Name: req.Name, Set: map[api.Mechanism]metadata.Credential{}, Remove: req.Remove}
	for _, c := range req.Set {
		stored, server, ok := auth.KeysOf(c.Mechanism, c.SaltedPassword)
		if !ok || len(c.SaltedPassword) == 0 {
			return api.Errorf(api.CodeUnacceptableCredential,
				"the credential of user %q for %q lacks a password, or there is no such mechanism", req.Name, c.Mechanism)
		}
		cmd.Set[c.Mechanism] = metadata.Credential{Iterations: c.Iterations, Salt: c.Salt, StoredKey: stored,
			ServerKey: server}
	}
	return b.route.Change(ctx, cmd)
}
