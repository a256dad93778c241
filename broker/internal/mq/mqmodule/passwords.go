package mqmodule

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"hash"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
	"github.com/flotilla-log/flotilla/broker/internal/mq/mqadmin"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const iterations = 8192

var hashes = map[api.Mechanism]func() hash.Hash{api.ScramSHA256: sha256.New, api.ScramSHA512: sha512.New}

// credentialsFor derives what a password is checked with. old may be nil. It keeps a credential that stands for the
// same password, because a new one would end the user's sessions each time that a tool repeats its request.
func credentialsFor(p mqadmin.Password, old *metadata.User) (map[api.Mechanism]metadata.Credential, error) {
	secret, salts := p.Text, map[api.Mechanism][]byte{}
	if p.Text != "" {
		salts[api.ScramSHA256], salts[api.ScramSHA512] = []byte(rand.Text()), []byte(rand.Text())
	} else if p.Hash != "" {
		var err error
		if secret, salts[api.ScramSHA512], err = importedhash.Parse(p.Algorithm, p.Hash); err != nil {
			return nil, api.Errorf(api.CodeInvalidRequest, "%v", err)
		}
	}
	set := map[api.Mechanism]metadata.Credential{}
	for m, salt := range salts {
		if old != nil && importedhash.Alike(old.Credentials[m].Salt, salt) {
			if again, same := rederive(old.Credentials[m], m, secret); same {
				set[m] = again
				continue
			}
		}
		c, err := derive(m, secret, salt, iterations)
		if err != nil {
			return nil, err
		}
		set[m] = c
	}
	return set, nil
}

// rederive reports whether a credential stands for a secret. If so, it returns the credential with its ServerKey in
// clear, which also repairs one whose secrets key is lost.
func rederive(c metadata.Credential, m api.Mechanism, secret string) (_ metadata.Credential, same bool) {
	if c.Iterations == 0 {
		return c, false
	}
	again, err := derive(m, secret, c.Salt, c.Iterations)
	return again, err == nil && hmac.Equal(again.StoredKey, c.StoredKey)
}

func derive(m api.Mechanism, secret string, salt []byte, rounds int) (metadata.Credential, error) {
	salted, err := pbkdf2.Key(hashes[m], secret, salt, rounds, hashes[m]().Size())
	c := metadata.Credential{Iterations: rounds, Salt: salt}
	c.StoredKey, c.ServerKey, _ = auth.KeysOf(m, salted) // both mechanisms have keys
	return c, err
}
