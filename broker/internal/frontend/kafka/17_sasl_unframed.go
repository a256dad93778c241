package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// After SaslHandshake version 0, both sides send SASL tokens with only a size in front, until the login is complete.
// read turns each token into a SaslAuthenticate request, so both forms of a login share all checks. This form cannot
// carry an error or a session lifetime: a failed login just closes the connection, as in Kafka.

// expectsToken reports whether the message that is arriving is an unframed token. That depends on the outcome of the
// previous step of the login, so it waits until process has finished that step.
func (c *conn) expectsToken() bool {
	if c.loginStep == nil {
		return false
	}
	<-c.loginStep
	c.loginStep = nil
	return c.login.under != nil // process has no later request, so it cannot be writing this
}

// nextToken reads an unframed token of size bytes.
func (c *conn) nextToken(size int) (*request, error) {
	if size > strangerRequestMax {
		return nil, fmt.Errorf("%w: a SASL token of %d bytes; at most %d are allowed", errRequestTooLarge, size,
			strangerRequestMax)
	}
	if err := c.mute(keyAuthenticate); err != nil {
		return nil, err
	}
	r, token, err := c.receive(header{key: keyAuthenticate, clientID: c.client().ID}, fixedHeader+size)
	if err != nil {
		return nil, err
	}
	r.msg = &kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}
	c.markUnframed(r)
	return r, nil
}

// markUnframed marks a request as a step of an unframed login.
func (c *conn) markUnframed(r *request) {
	r.unframed = make(chan struct{})
	c.loginStep = r.unframed
}

// unframedToken is a reply without a response header.
type unframedToken []byte

func (unframedToken) IsFlexible() bool           { return false }
func (t unframedToken) AppendTo(b []byte) []byte { return append(b, t...) }
