package metadata

import (
	"bytes"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// resealedMax bounds the secrets in one ResealSecrets.
	resealedMax = 1000
)

// ResealSecrets makes a key the one that secrets are sealed with, and replaces stored secrets by copies that are sealed
// with it. A secret that has changed meanwhile is skipped.
type ResealSecrets struct {
	KeyID string `json:"key_id"`
	// Brokers are known to have the key. The whole command is skipped if another of State.KeyHolders has registered.
	Brokers     []api.BrokerID       `json:"brokers"`
	Mirrors     []ResealedMirror     `json:"mirrors,omitempty"`
	Credentials []ResealedCredential `json:"credentials,omitempty"`
}

// ResealedMirror has the secrets of one revision of a link. The revision stays, so a switchover in progress goes on.
type ResealedMirror struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"`
	Sealed   []byte `json:"sealed"`
}

// ResealedCredential has the ServerKey that belongs to a StoredKey.
type ResealedCredential struct {
	User      string        `json:"user"`
	Mechanism api.Mechanism `json:"mechanism"`
	StoredKey []byte        `json:"stored_key"`
	Sealed    []byte        `json:"sealed"`
}

// MaySealSecrets reports whether the cluster's feature level allows ResealSecrets.
func (s *State) MaySealSecrets() bool { return s.Level >= feature.Secrets }

// KeyHolders lists the brokers that need the secrets key: all but those that are decommissioned and away.
func (s *State) KeyHolders() (ids []api.BrokerID) {
	for _, b := range s.SortedBrokers() {
		if !b.Draining || b.AwaySinceMs == 0 {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func (*ResealSecrets) kind() string { return "reseal-secrets" }

func (*ResealSecrets) check(s *State) error {
	if !s.MaySealSecrets() {
		return api.Errorf(api.CodePolicyViolation, "encrypting secrets needs feature level %d and the cluster has %d: "+
			"upgrade all brokers first", feature.Secrets, s.Level)
	}
	return nil
}

func (c *ResealSecrets) apply(ch *change) (res Result, _ error) {
	if slices.ContainsFunc(ch.s.KeyHolders(), func(id api.BrokerID) bool { return !slices.Contains(c.Brokers, id) }) {
		return Result{Skipped: 1}, nil
	}
	ch.s.SecretsKey, ch.dirty = c.KeyID, true
	if len(c.Mirrors) > 0 {
		ch.s.Mirrors = cloneMap(ch.s.Mirrors)
	}
	for _, r := range c.Mirrors {
		old := ch.s.Mirrors[r.Name]
		if old == nil || old.Revision != r.Revision {
			res.Skipped++
			continue
		}
		m := *old
		m.Source.Key, m.Source.Password, m.SealedSecrets = "", "", r.Sealed
		ch.s.Mirrors[r.Name] = &m
	}
	if len(c.Credentials) > 0 {
		ch.s.Users = cloneMap(ch.s.Users)
	}
	for _, r := range c.Credentials {
		if u := r.resealed(ch.s.Users[r.User]); u != nil {
			ch.s.Users[r.User] = u
		} else {
			res.Skipped++
		}
	}
	return res, nil
}

// resealed returns a changed copy of the user, or nil if the user or the credential is gone.
func (r ResealedCredential) resealed(old *User) *User {
	if old == nil {
		return nil
	}
	c, exists := old.Credentials[r.Mechanism]
	if !exists || !bytes.Equal(c.StoredKey, r.StoredKey) {
		return nil
	}
	c.ServerKey, c.SealedServerKey = nil, r.Sealed
	u := *old
	u.Credentials = cloneMap(old.Credentials)
	u.Credentials[r.Mechanism] = c
	return &u
}

// PlanReseal returns the next command that moves the secrets of s to a key, without its Brokers. It returns nil if
// nothing is left to do. A secret that this broker cannot open stays as it is.
func (n *Node) PlanReseal(s *State, keyID string) (*ResealSecrets, error) {
	cmd, seal := &ResealSecrets{KeyID: keyID}, &sealer{keys: n.secretKeys(), keyID: keyID}
	for _, secret := range s.Secrets() {
		if secret.KeyID == keyID || cmd.size() == resealedMax {
			continue
		}
		if secret.Mirror != "" {
			n.resealMirror(cmd, seal, *s.Mirrors[secret.Mirror])
		} else {
			n.resealCredential(cmd, seal, s.Users[secret.User], secret.Mechanism)
		}
	}
	if seal.err != nil || cmd.size() == 0 && s.SecretsKey == keyID {
		return nil, seal.err
	}
	return cmd, nil
}

func (c *ResealSecrets) size() int { return len(c.Mirrors) + len(c.Credentials) }

func (n *Node) resealMirror(cmd *ResealSecrets, seal *sealer, m Mirror) {
	source, err := n.OpenSource(&m)
	if err != nil {
		return
	}
	m.Source, m.SealedSecrets = source, nil
	cmd.Mirrors = append(cmd.Mirrors, ResealedMirror{m.Name, m.Revision, seal.link(m).SealedSecrets})
}

func (n *Node) resealCredential(cmd *ResealSecrets, seal *sealer, u *User, m api.Mechanism) {
	c, err := n.OpenCredential(u.Name, m, u.Credentials[m])
	if err != nil {
		return
	}
	sealed := seal.seal(c.ServerKey, c.context(u.Name, m))
	cmd.Credentials = append(cmd.Credentials, ResealedCredential{u.Name, m, c.StoredKey, sealed})
}
