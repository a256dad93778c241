package server

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// CheckSecret checks a user's password, or a JSON web token in its place.
func (s *Server) CheckSecret(ctx context.Context, host, user, secret string) (api.Session, error) {
	if strings.HasPrefix(secret, "eyJ") && strings.Count(secret, ".") == 2 &&
		slices.Contains(s.Logins.Mechanisms(), api.OAuthBearer) {
		return s.Logins.Token(ctx, host, secret)
	}
	return s.Logins.Password(ctx, host, user, secret)
}
