package metadata

import (
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
)

// sealer seals secrets under one key. It keeps its first error in err.
type sealer struct {
	keys  SecretKeys
	keyID string
	err   error
}

func (s *sealer) seal(secret, context []byte) []byte {
	sealed, err := s.keys.Seal(s.keyID, secret, context)
	if s.err == nil {
		s.err = err
	}
	return sealed
}

// link returns a link without secrets in clear. One that is sealed already stays as it is.
func (s *sealer) link(m Mirror) Mirror {
	if !m.Source.hasSecrets() {
		return m
	}
	secrets := mirrorSecrets{Key: m.Source.Key, Password: m.Source.Password}
	m.Source.Key, m.Source.Password = "", ""
	if m.State != mirror.Promoted { // a promoted link keeps no secrets, so a promotion needs no key
		data, _ := json.Marshal(secrets) // strings always encode
		m.SealedSecrets = s.seal(data, m.context())
	}
	return m
}

// credentials takes a user's credentials in clear, which the check of each command makes sure of.
func (s *sealer) credentials(user string, set map[api.Mechanism]Credential) map[api.Mechanism]Credential {
	if len(set) == 0 {
		return set
	}
	out := make(map[api.Mechanism]Credential, len(set))
	for m, c := range set {
		c.SealedServerKey = s.seal(c.ServerKey, c.context(user, m))
		c.ServerKey = nil
		out[m] = c
	}
	return out
}

func (s *sealer) tenant(c AlterTenant) AlterTenant {
	if len(c.Credentials) > 0 {
		c.Credentials = s.credentials(c.Key.Qualify(c.Admin), c.Credentials)
	}
	return c
}

// command returns a copy of a command with its secrets sealed. InitCluster and RestoreCluster are not listed: the
// former precedes every key, and the latter has the secrets as the backup has them.
func (s *sealer) command(c Command) Command {
	switch c := c.(type) {
	case *SetMirror:
		out := *c
		out.Link = s.link(c.Link)
		return &out
	case *AlterUser:
		out := *c
		out.Set = s.credentials(c.Name, c.Set)
		return &out
	case *AlterAccount:
		out := *c
		out.Credentials = s.credentials(c.Name, c.Credentials)
		return &out
	case *AlterTenant:
		return new(s.tenant(*c))
	case *CreateTenant:
		out := *c
		out.AlterTenant = s.tenant(c.AlterTenant)
		return &out
	case *MirrorItems:
		out := *c
		out.Users = slices.Clone(c.Users)
		for i, u := range out.Users {
			out.Users[i].Credentials = s.credentials(u.Name, u.Credentials)
		}
		return &out
	}
	return c
}

// sealCommand returns the command as the log stores it.
func (n *Node) sealCommand(c Command) (Command, error) {
	keyID := n.Latest().SecretsKey
	if keyID == "" {
		return c, nil
	}
	s := sealer{keys: n.secretKeys(), keyID: keyID}
	c = s.command(c)
	if s.err != nil {
		return nil, api.Errorf(api.CodePolicyViolation, "the cluster encrypts its secrets, and broker %d cannot: %v",
			n.cfg.Identity.Broker(), s.err)
	}
	return c, nil
}
