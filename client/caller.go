package client

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"google.golang.org/grpc/credentials"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// caller says with each call who makes it.
type caller struct{ clientID string }

var _ credentials.PerRPCCredentials = caller{}

// GetRequestMetadata gives the headers of one call.
func (c caller) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"flotilla-client-id-bin": c.clientID}, nil
}

// RequireTransportSecurity is false: a client ID is no secret.
func (c caller) RequireTransportSecurity() bool { return false }

// TokenSource gives the token to log in with. It is asked with each call, from many goroutines, so it should keep a
// token for as long as that is good.
type TokenSource func(context.Context) (string, error)

var _ credentials.PerRPCCredentials = TokenSource(nil)

// GetRequestMetadata gives the headers of one call (RFC 6750).
func (t TokenSource) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	token, err := t(ctx)
	if err != nil {
		return nil, fmt.Errorf("no token to log in with: %w", err)
	}
	return map[string]string{"authorization": "Bearer " + token}, nil
}

// RequireTransportSecurity keeps the token from going over an open connection.
func (t TokenSource) RequireTransportSecurity() bool { return true }

// tokenMax is the longest token that brokers take, in bytes.
const tokenMax = 16 << 10

// tokenFile reads the token each time: whoever renews it just replaces the file.
func tokenFile(path string) TokenSource {
	return func(context.Context) (string, error) {
		b, err := textfile.ReadFile(path, tokenMax)
		token := strings.TrimSpace(string(b))
		if err == nil && (token == "" || strings.ContainsAny(token, " \n")) {
			err = fmt.Errorf("%s does not hold one token of at most %d bytes", path, tokenMax)
		}
		return token, err
	}
}

// login sends a name and a password with each call (RFC 7617).
type login struct{ name, password string }

var _ credentials.PerRPCCredentials = login{}

// GetRequestMetadata gives the headers of one call.
func (l login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Basic " +
		base64.StdEncoding.EncodeToString([]byte(l.name+":"+l.password))}, nil
}

// RequireTransportSecurity keeps the password from going over an open connection.
func (l login) RequireTransportSecurity() bool { return true }

// plaintextLogin is a password or token that may be sent without TLS.
type plaintextLogin struct{ credentials.PerRPCCredentials }

// RequireTransportSecurity is false: the program has asked for that.
func (plaintextLogin) RequireTransportSecurity() bool { return false }
