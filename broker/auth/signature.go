package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
)

// secretKeyText keeps secret keys apart from whatever else is made of a ServerKey.
const secretKeyText = "flotilla secret access key"

// SecretKey is what a user signs requests with, where a protocol wants that (AWS Signature Version 4): an HMAC-SHA-256
// of the ServerKey of RFC 5802. Whoever has the password and the salt can make it, and so can a broker, which therefore
// stores nothing more. Neither the password nor the ServerKey can be found from it.
func SecretKey(c Credential) string {
	m := hmac.New(sha256.New, c.ServerKey)
	m.Write([]byte(secretKeyText))
	return base64.RawURLEncoding.EncodeToString(m.Sum(nil))
}

// Signature implements api.Authenticator.
func (a *Authenticator) Signature(
	ctx context.Context, host, login string, fits func(secretKey string) bool,
) (s api.Session, err error) {
	name := a.user(login)
	err = a.slow.attempt(ctx, host, login, func() error {
		for _, h := range hashes {
			c, ok := a.lookup(name, h.mechanism)
			if !ok || importedhash.Is(c.Salt) {
				continue
			}
			// The caller has proved nothing, so only the cluster's status names a key that cannot be decrypted.
			if opened, err := a.withServerKey(name, h.mechanism, c); err == nil && fits(SecretKey(opened)) {
				s = a.session(name, h.mechanism, c)
				return nil
			}
		}
		refusal := api.Errorf(api.CodeAuthenticationFailed,
			"authentication failed: the request is not signed with a key of this cluster")
		if a.fitsFormer(name, fits) {
			return stale{refusal}
		}
		return refusal
	})
	return s, err
}

func (a *Authenticator) fitsFormer(name string, fits func(secretKey string) bool) bool {
	for _, h := range hashes {
		for _, old := range a.former.of(name, h.mechanism) {
			if len(old.ServerKey) > 0 && fits(SecretKey(old)) {
				return true
			}
		}
	}
	return false
}
