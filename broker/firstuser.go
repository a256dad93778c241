package broker

import (
	"bytes"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// makeFirstUser makes the user that a new cluster begins with if this broker is its first leader.
func (b *Broker) makeFirstUser() error {
	u := &metadata.AlterUser{Name: b.cfg.SuperUsers[0].Name, Set: map[api.Mechanism]metadata.Credential{}}
	for _, m := range []api.Mechanism{api.ScramSHA256, api.ScramSHA512} {
		c, err := auth.NewCredential(m, b.cfg.BootstrapPassword)
		if err != nil {
			return err
		}
		u.Set[m] = metadata.Credential{Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey,
			ServerKey: c.ServerKey}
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
	c, ok := b.admin.Credential(name, api.ScramSHA512)
	return name, ok && bytes.Equal(c.Salt, b.firstUser.Set[api.ScramSHA512].Salt)
}
