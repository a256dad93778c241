package amqp10

import (
	"io"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/frontend/amqp10/codec"
)

// The codes of sasl-outcome.
const (
	saslOK        uint8 = 0
	saslRefused   uint8 = 1
	saslTransient uint8 = 4
)

var errLoginRefused = unauthorizedAccess.errorf("the mechanism or its response is invalid")

// mechanisms lists the SASL mechanisms for a connection, given what its transport has proved.
func mechanisms(transport api.Principal) []codec.Symbol {
	switch transport {
	case api.Principal{}:
		return []codec.Symbol{"PLAIN"}
	case api.Anonymous:
		return []codec.Symbol{"PLAIN", "ANONYMOUS"}
	}
	return []codec.Symbol{"PLAIN", "EXTERNAL"}
}

// logIn authenticates the client, and exchanges the protocol headers.
func (c *conn) logIn(header string) error {
	transport, err := c.model.Transport()
	if err != nil {
		return err
	}
	c.anonymous = transport == api.Anonymous
	if header == codec.SASLHeader {
		return c.negotiate(mechanisms(transport))
	}
	if transport == (api.Principal{}) {
		c.model.Write([]byte(codec.SASLHeader)) // tells the client that it must authenticate
		c.model.ReportNoLogin("the client has not used SASL, and has sent no certificate")
		return errLoginRefused
	}
	c.model.Write([]byte(codec.AMQPHeader))
	return c.model.LogIn("", "")
}

func (c *conn) negotiate(offered []codec.Symbol) error {
	c.model.Write([]byte(codec.SASLHeader))
	if err := c.authenticate(offered); err != nil {
		code := saslRefused
		if fatal(err) || conditionOf(err) == limitExceeded {
			code = saslTransient
		}
		c.model.Write(codec.AppendFrame(nil, 0, 0, codec.SASLOutcome, code))
		return err
	}
	c.model.Write(codec.AppendFrame(nil, 0, 0, codec.SASLOutcome, saslOK))
	var header [len(codec.AMQPHeader)]byte
	if _, err := io.ReadFull(c.in, header[:]); err != nil {
		return err
	}
	if c.model.Write([]byte(codec.AMQPHeader)); string(header[:]) != codec.AMQPHeader {
		return framingError.errorf("unsupported protocol header %q", header)
	}
	return nil
}

func (c *conn) authenticate(offered []codec.Symbol) error {
	f, err := c.ask(codec.SASLMechanisms, offered, codec.SASLInit)
	mechanism, response := codec.Symbol(f.Text()), f.Binary()
	switch {
	case err != nil:
		return err
	case f.Err != nil || !slices.Contains(offered, mechanism):
		c.model.ReportNoLogin("the client has chosen a SASL mechanism that was not offered")
		return errLoginRefused
	case mechanism != "PLAIN":
		return c.model.LogIn("", "")
	case len(response) == 0:
		if f, err = c.ask(codec.SASLChallenge, []byte{}, codec.SASLResponse); err != nil {
			return err
		}
		response = f.Binary()
	}
	user, password, ok := PlainCredentials(response)
	if !ok {
		c.model.ReportNoLogin("the SASL response is invalid")
		return errLoginRefused
	}
	return c.model.LogIn(user, password)
}

func (c *conn) ask(question codec.Descriptor, field any, answer codec.Descriptor) (codec.Frame, error) {
	c.model.Write(codec.AppendFrame(nil, 0, 0, question, field))
	return c.expect(answer)
}

// expect reads a frame of the handshake.
func (c *conn) expect(want codec.Descriptor) (codec.Frame, error) {
	f, err := c.next(loginFrameMax)
	if err == nil && f.Kind != want {
		err = illegalState.errorf("expected performative %#x, and received %#x", want, f.Kind)
	}
	return f, err
}

// PlainCredentials decodes the response of SASL PLAIN (RFC 4616). It refuses a request to act as another user.
func PlainCredentials(response []byte) (user, password string, ok bool) {
	parts := strings.SplitN(string(response), "\x00", 3)
	if len(parts) != 3 || parts[0] != "" && parts[0] != parts[1] {
		return "", "", false
	}
	return strings.Clone(parts[1]), parts[2], true
}
