package iceberg

import (
	"context"
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// passwordTokens also accepts USER:PASSWORD as a bearer token, as the Pulsar listener does, because some query engines
// cannot send Basic credentials. Each request then checks the password, so any broker can answer, and a change of the
// password takes effect at once.
type passwordTokens struct{ api.Authenticator }

func (p passwordTokens) Token(ctx context.Context, host, token string) (api.Session, error) {
	if user, password, isPair := strings.Cut(token, ":"); isPair { // a JWT has no colon
		return p.Password(ctx, host, user, password)
	}
	return p.Authenticator.Token(ctx, host, token)
}

// asksForToken recognizes the specification's OAuth2 endpoint, which is deprecated. The catalog refuses it: brokers do
// not sign tokens, so the only token that all of them could check would be the password itself, and clients log tokens.
func asksForToken(r *http.Request) bool { return rest.Path(r) == "/v1/oauth/tokens" }

// noTokens is the refusal of that endpoint, in the form of OAuth2.
var noTokens = object{"error": "unsupported_grant_type",
	"error_description": "the catalog issues no tokens: use USER:PASSWORD as the token, or a token from the cluster's " +
		"identity provider, or no credentials if the cluster has no authentication"}
