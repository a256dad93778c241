package metadata

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/keyring"
)

// The metadata has two kinds of secret: the password and private key of a mirror, and the ServerKey of a credential,
// from which a user's AWS secret key is computed. Each is stored either in clear or sealed (encrypted).
//
//  1. The state machine never seals or opens a secret. It needs no key, and gives the same result on every broker.
//  2. Once State.SecretsKey is set, Propose seals the secrets of each command, or refuses the command.
//  3. ResealSecrets sets State.SecretsKey, and replaces stored secrets. It contains no secret in clear.
//  4. A sealed secret is bound to its owner, but not to the cluster, so a restored cluster can open it.

// SecretKeys are the keys of a broker's key file.
type SecretKeys interface {
	Seal(keyID string, secret, context []byte) ([]byte, error)
	Open(sealed, context []byte) ([]byte, error)
}

// Secret describes one stored secret.
type Secret struct {
	// Mirror is the name of the owner, unless User and Mechanism are set.
	Mirror    string
	User      string
	Mechanism api.Mechanism
	// Sealed is false for a secret in clear. KeyID is then empty.
	Sealed bool
	KeyID  string
}

// Owner names the mirror or the user in a sentence.
func (s Secret) Owner() string {
	if s.Mirror != "" {
		return fmt.Sprintf("mirror %q", s.Mirror)
	}
	return fmt.Sprintf("user %q", s.User)
}

// Secrets lists the secrets of mirrors and then those of users, each sorted by name.
func (s *State) Secrets() (all []Secret) {
	for _, name := range slices.Sorted(maps.Keys(s.Mirrors)) {
		if m := s.Mirrors[name]; m.Source.hasSecrets() || len(m.SealedSecrets) > 0 {
			all = append(all, Secret{Mirror: name, Sealed: len(m.SealedSecrets) > 0, KeyID: keyring.KeyOf(m.SealedSecrets)})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Users)) {
		credentials := s.Users[name].Credentials
		for _, m := range slices.Sorted(maps.Keys(credentials)) {
			sealed := credentials[m].SealedServerKey
			all = append(all, Secret{User: name, Mechanism: m, Sealed: len(sealed) > 0, KeyID: keyring.KeyOf(sealed)})
		}
	}
	return all
}

func (s MirrorSource) hasSecrets() bool { return s.Key != "" || s.Password != "" }

// mirrorSecrets is what Mirror.SealedSecrets encrypts, as JSON.
type mirrorSecrets struct {
	Key      string `json:"key,omitempty"`
	Password string `json:"password,omitempty"`
}

// sealingContext encodes parts unambiguously. It is a stored format. Like the metadata's JSON, it replaces each byte of
// invalid UTF-8, so the proposer and the readers of a secret get the same context.
func sealingContext(parts ...string) (context []byte) {
	for _, part := range parts {
		stored := string([]rune(part))
		context = fmt.Appendf(context, "%d:%s", len(stored), stored)
	}
	return context
}

// context includes where and how the secrets are sent, so that an altered backup cannot send them elsewhere.
func (m *Mirror) context() []byte {
	s := m.Source
	return sealingContext("mirror", m.Name, strings.Join(s.Brokers, ","), fmt.Sprint(s.TLS, s.InsecureSkipVerify), s.CA,
		s.ServerName, s.Mechanism, s.User)
}

func (c Credential) context(user string, m api.Mechanism) []byte {
	return sealingContext("user", user, string(m), hex.EncodeToString(c.StoredKey))
}

// OpenSource returns the source of a link with its secrets in clear. It fails if this broker lacks the key.
func (n *Node) OpenSource(m *Mirror) (MirrorSource, error) {
	source := m.Source
	if len(m.SealedSecrets) == 0 {
		return source, nil
	}
	var secrets mirrorSecrets
	data, err := n.secretKeys().Open(m.SealedSecrets, m.context())
	if err == nil {
		err = json.Unmarshal(data, &secrets)
	}
	if err != nil {
		return MirrorSource{}, api.Errorf(api.CodePolicyViolation, "broker %d cannot decrypt the credentials of mirror %q: "+
			"%v; add the key, or pause the mirror and create it again", n.cfg.Identity.Broker(), m.Name, err)
	}
	source.Key, source.Password = secrets.Key, secrets.Password
	return source, nil
}

// OpenCredential returns a credential with its ServerKey in clear. If this broker lacks the key, it returns an error
// and the credential without any ServerKey.
func (n *Node) OpenCredential(user string, m api.Mechanism, c Credential) (Credential, error) {
	if len(c.SealedServerKey) == 0 {
		return c, nil
	}
	key, err := n.secretKeys().Open(c.SealedServerKey, c.context(user, m))
	c.ServerKey, c.SealedServerKey = key, nil
	if err != nil {
		return c, fmt.Errorf("broker %d cannot decrypt the user's credential: %w", n.cfg.Identity.Broker(), err)
	}
	return c, nil
}

// CanOpen reports whether this broker can use a secret of s.
func (n *Node) CanOpen(s *State, secret Secret) bool {
	if secret.Mirror != "" {
		_, err := n.OpenSource(s.Mirrors[secret.Mirror])
		return err == nil
	}
	_, err := n.OpenCredential(secret.User, secret.Mechanism, s.Users[secret.User].Credentials[secret.Mechanism])
	return err == nil
}

func (n *Node) secretKeys() SecretKeys {
	if n.cfg.SecretKeys == nil {
		return keyring.Ring{}
	}
	return n.cfg.SecretKeys
}
