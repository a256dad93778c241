package iceberg

import (
	"net/http"

	"github.com/flotilla-log/flotilla/broker/internal/server/rest"
)

// asksForToken recognizes the specification's OAuth2 endpoint, which is deprecated. The catalog refuses it: brokers do
// not sign tokens, so the only token that all of them could check would be the password itself, and clients log tokens.
func asksForToken(r *http.Request) bool { return rest.Path(r) == "/v1/oauth/tokens" }

// noTokens is the refusal of that endpoint, in the form of OAuth2.
var noTokens = object{"error": "unsupported_grant_type",
	"error_description": "the catalog issues no tokens: use USER:PASSWORD as the token, or a token from the cluster's " +
		"identity provider, or no credentials if the cluster has no authentication"}
