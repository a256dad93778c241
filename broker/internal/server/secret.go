package server

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// PasswordTokens also accepts USER:PASSWORD as a token, for the listeners whose clients may be able to send nothing but
// a token. Each login checks the password, so a change of the password takes effect as with any other login.
type PasswordTokens struct{ api.Authenticator }

// Token checks a JSON web token, or a user's password.
func (p PasswordTokens) Token(ctx context.Context, host, token string) (api.Session, error) {
	if user, password, isPair := strings.Cut(token, ":"); isPair { // a JWT has no colon
		return p.Password(ctx, host, user, password)
	}
	return p.Authenticator.Token(ctx, host, token)
}

// CheckSecret checks a user's password, or a JSON web token in its place.
func (s *Server) CheckSecret(ctx context.Context, host, user, secret string) (api.Session, error) {
	if strings.HasPrefix(secret, "eyJ") && strings.Count(secret, ".") == 2 &&
		slices.Contains(s.Logins.Mechanisms(), api.OAuthBearer) {
		return s.Logins.Token(ctx, host, secret)
	}
	return s.Logins.Password(ctx, host, user, secret)
}
