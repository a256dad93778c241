package auth

import (
	"context"
	"crypto/hmac"
	"encoding/base64"
	"hash"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
)

// challenge is a login by SCRAM.
type challenge struct {
	a         *Authenticator
	mechanism api.Mechanism
	newHash   func() hash.Hash
	host      string
	user      string                    // the stored name
	conv      *scram.ServerConversation // reads the first message and answers it
	session   api.Session
	// first is the client's first message, and answer the one to it.
	first, answer string
	// cred is the user's. real is false if there is no such user: the exchange then goes on to its end, and fails
	// there.
	cred Credential
	real bool
	over bool // the last message has come
}

func (a *Authenticator) beginScram(
	m api.Mechanism, newHash func() hash.Hash, generator scram.HashGeneratorFcn, host string,
) (api.Login, error) {
	c := &challenge{a: a, mechanism: m, newHash: newHash, host: host}
	server, err := generator.NewServer(func(name string) (scram.StoredCredentials, error) {
		c.user = a.user(name)
		cred, ok := a.lookup(c.user, m)
		if c.real = ok && !importedhash.Is(cred.Salt); !c.real {
			cred = a.fake(name, m)
		}
		c.cred = cred
		factors := scram.KeyFactors{Salt: string(cred.Salt), Iters: cred.Iterations}
		return scram.StoredCredentials{KeyFactors: factors, StoredKey: cred.StoredKey, ServerKey: cred.ServerKey}, nil
	})
	if err != nil {
		return nil, err
	}
	c.conv = server.NewConversation()
	return c, nil
}

// Claimed implements audit.Claimant.
func (c *challenge) Claimed() string { return c.conv.Username() }

func (c *challenge) Session() api.Session { return c.session }

func (c *challenge) Step(ctx context.Context, message []byte) ([]byte, bool, error) {
	if c.first == "" {
		answer, err := c.conv.Step(string(message))
		if err != nil {
			return nil, false, api.Errorf(api.CodeAuthenticationFailed, "authentication failed: malformed SCRAM message")
		}
		c.first, c.answer = string(message), answer
		return []byte(answer), false, nil
	}
	if c.over {
		return nil, false, errRefused()
	}
	c.over = true
	var answer string
	var keyErr error
	c.cred, keyErr = c.a.withServerKey(c.user, c.mechanism, c.cred)
	name := c.conv.Username()
	err := c.a.slow.attempt(ctx, c.host, name, func() error {
		var ok bool
		if answer, ok = c.prove(string(message), c.cred); ok && c.real {
			return nil
		}
		for _, old := range c.a.former.of(c.user, c.mechanism) {
			if _, proved := c.prove(string(message), old); proved {
				return stale{errRefused()}
			}
		}
		return errRefused()
	})
	switch id := c.conv.AuthzID(); {
	case err != nil:
		return nil, false, err
	case id != "" && id != name:
		return nil, false, errOther()
	case keyErr != nil: // the client has proved that it knows the password, so it may learn the reason
		return nil, false, api.Errorf(api.CodeAuthenticationFailed, "authentication failed: %v", keyErr)
	}
	c.session = c.a.session(c.user, c.mechanism, c.cred)
	return []byte(answer), true, nil
}

// prove checks the client's last message and answers it with the server's own proof (RFC 5802, section 3).
//
// The nonce may have something before it. librdkafka repeats the client's part there, up to release 2.6.0, and Kafka
// allows it. The server's part, which nobody can foresee, is what keeps a recorded login from being used again.
func (c *challenge) prove(message string, cred Credential) (answer string, ok bool) {
	end := strings.LastIndex(message, ",p=")
	if end < 0 {
		return "", false
	}
	unproved := message[:end]
	proof, err := base64.StdEncoding.DecodeString(message[end+len(",p="):])
	parts := strings.SplitN(c.first, ",", 3) // binding, other name, the rest
	binding := base64.StdEncoding.EncodeToString([]byte(parts[0] + "," + parts[1] + ","))
	fields := strings.Split(unproved, ",")
	if err != nil || len(fields) < 2 || fields[0] != "c="+binding || !strings.HasPrefix(fields[1], "r=") {
		return "", false
	}
	nonce, _, _ := strings.Cut(strings.TrimPrefix(c.answer, "r="), ",")
	text := parts[2] + "," + c.answer + "," + unproved
	key := c.sign(cred.StoredKey, text)
	if !strings.HasSuffix(fields[1], nonce) || len(proof) != len(key) {
		return "", false
	}
	for i := range key {
		key[i] ^= proof[i]
	}
	h := c.newHash()
	h.Write(key)
	return "v=" + base64.StdEncoding.EncodeToString(c.sign(cred.ServerKey, text)), hmac.Equal(h.Sum(nil),
		cred.StoredKey)
}

func (c *challenge) sign(key []byte, text string) []byte {
	m := hmac.New(c.newHash, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}
