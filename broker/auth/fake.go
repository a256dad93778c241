package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"math/big"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/scram"
)

// Kafka's tools make credentials with 4,096 iterations, and with a salt of 130 bits written in base 36.
const kafkaIterations, kafkaSaltBits, kafkaSaltBase = 4096, 130, 36

// TakeClusterSecret makes all brokers that share a secret answer alike for a user that does not exist. Answers that
// differ between brokers, or after a restart, would reveal that. It must be called before the first login.
func (a *Authenticator) TakeClusterSecret(secret func() []byte) { a.clusterSecret = secret }

// fake is the credential of a user that does not exist: always the same for a name, and no password fits. Like a real
// user, it has one iteration count, and a salt for each mechanism.
func (a *Authenticator) fake(name string, m api.Mechanism) Credential {
	secret := a.clusterSecret()
	derive := func(purpose string) []byte {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte("fake credential\x00" + purpose + "\x00" + name))
		return mac.Sum(nil)
	}
	sum := derive(string(m))
	c := Credential{Iterations: iterations, Salt: sum[:16], StoredKey: a.secret, ServerKey: a.secret}
	switch tool := derive("tool")[0]; {
	case tool&3 == 2:
		c.Salt = sum[:scram.LastingSaltBytes]
	case tool&1 == 1:
		number := new(big.Int).SetBytes(sum)
		number.Rsh(number, 8*sha256.Size-kafkaSaltBits)
		c.Iterations, c.Salt = kafkaIterations, number.Append(nil, kafkaSaltBase)
	}
	return c
}
