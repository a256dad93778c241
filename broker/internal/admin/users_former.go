package admin

import (
	"bytes"
	"context"
	"reflect"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// WatchCredentials calls retire for each credential that is replaced or deleted, until ctx ends. A ServerKey that
// cannot be decrypted is empty.
func (ad *Admin) WatchCredentials(ctx context.Context, retire func(user string, m api.Mechanism, c auth.Credential)) {
	var before map[string]*metadata.User
	for {
		changed := ad.node.Changed()
		now := ad.node.Latest().Users
		if reflect.ValueOf(now).Pointer() != reflect.ValueOf(before).Pointer() { // a change of a user copies the map
			ad.retireReplaced(before, now, retire)
		}
		before = now
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (ad *Admin) retireReplaced(
	before, now map[string]*metadata.User, retire func(string, api.Mechanism, auth.Credential),
) {
	for name, old := range before {
		current := now[name]
		if current == old {
			continue
		}
		for m, c := range old.Credentials {
			if current != nil && bytes.Equal(current.Credentials[m].StoredKey, c.StoredKey) {
				continue
			}
			c, _ = ad.node.OpenCredential(name, m, c)
			retire(name, m, auth.Credential{Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey,
				ServerKey: c.ServerKey})
		}
	}
}
