package auth

import (
	"errors"

	"github.com/flotilla-log/flotilla/broker/api"
)

// TakeServerKeys lets credentials come without their ServerKey, which is stored encrypted and which only SCRAM and
// signatures need. open returns the ServerKey that belongs to a StoredKey. It must be called before the first login.
func (a *Authenticator) TakeServerKeys(open func(user string, m api.Mechanism, storedKey []byte) ([]byte, error)) {
	a.openServerKey = open
}

// withServerKey never succeeds with an empty ServerKey, because anybody could sign with that.
func (a *Authenticator) withServerKey(user string, m api.Mechanism, c Credential) (_ Credential, err error) {
	if len(c.ServerKey) == 0 && a.openServerKey != nil {
		c.ServerKey, err = a.openServerKey(user, m, c.StoredKey)
	}
	if err == nil && len(c.ServerKey) == 0 {
		err = errors.New("the user's credential has no server key")
	}
	return c, err
}
