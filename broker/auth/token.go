package auth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	// tokenMax bounds a token, in bytes.
	tokenMax = 16 << 10
	// clockSkew is how far the clocks of the issuer and of this broker may be apart.
	clockSkew = 30 * time.Second
)

// algorithms are the signatures that are accepted. All of them are asymmetric: the public key does not suffice to make
// a token. So HMAC and "none" are not among them.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// TokenConfig says whose JSON web tokens (RFC 7519) are taken, and whom they name.
type TokenConfig struct {
	// Keys is where the keys are that tokens are signed with, as a JSON web key set (RFC 7517): a file, or a URL with
	// https. Empty: no tokens are taken.
	Keys string
	// Issuer and Audience are what tokens must have as iss and aud, so that tokens for other services, and those of
	// other issuers with the same keys, are of no use here.
	Issuer, Audience string
	// UserClaim is the claim that holds the user's name. Empty: sub.
	UserClaim string
}

// ErrTokenConfig is wrapped by the errors of Validate.
var ErrTokenConfig = errors.New("tokens")

// Validate says what is wrong.
func (c *TokenConfig) Validate() error {
	if c.Keys == "" {
		if c.Issuer != "" || c.Audience != "" || c.UserClaim != "" {
			return fmt.Errorf("%w: an issuer, audience or claim requires token keys", ErrTokenConfig)
		}
		return nil
	}
	if c.Issuer == "" || c.Audience == "" {
		return fmt.Errorf("%w: token keys require an issuer and an audience", ErrTokenConfig)
	}
	_, err := parseLocation(c.Keys)
	return err
}

// tokens checks tokens.
type tokens struct {
	cfg  TokenConfig
	keys *keys
}

func refusedToken(format string, args ...any) error {
	return api.Errorf(api.CodeAuthenticationFailed, "authentication failed: the token "+format, args...)
}

// Token implements api.Authenticator. The errors say what is wrong with a token only to those who have one with a good
// signature.
func (a *Authenticator) Token(ctx context.Context, _, token string) (api.Session, error) {
	if a.tokens == nil {
		return api.Session{}, api.Errorf(api.CodeAuthenticationFailed,
			"authentication failed: token authentication is not enabled")
	}
	return a.checkToken(ctx, token)
}

func (a *Authenticator) checkToken(ctx context.Context, token string) (api.Session, error) {
	if len(token) > tokenMax {
		return api.Session{}, refusedToken("has more than %d bytes", tokenMax)
	}
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil || len(parsed.Headers) != 1 {
		return api.Session{}, refusedToken("is not a signed JSON web token, or its algorithm is not allowed")
	}
	header := parsed.Headers[0]
	for _, k := range a.tokens.keys.find(ctx, header.KeyID) {
		if k.Algorithm != "" && k.Algorithm != header.Algorithm {
			continue
		}
		var known jwt.Claims
		all := map[string]any{}
		if parsed.Claims(k.Key, &known, &all) == nil {
			s, err := a.tokens.session(known, all)
			if err != nil {
				return s, err
			}
			return a.inTenant(s, known, all)
		}
	}
	return api.Session{}, refusedToken("is not signed with a known key")
}

// session is that of a token whose signature is good.
func (t *tokens) session(c jwt.Claims, all map[string]any) (api.Session, error) {
	if c.Expiry == nil {
		return api.Session{}, refusedToken("has no expiry")
	}
	err := c.ValidateWithLeeway(jwt.Expected{Issuer: t.cfg.Issuer, AnyAudience: jwt.Audience{t.cfg.Audience}}, clockSkew)
	if err != nil {
		return api.Session{}, refusedToken("has invalid claims: %s",
			strings.TrimPrefix(err.Error(), "go-jose/go-jose/jwt: "))
	}
	claim := t.cfg.UserClaim
	if claim == "" {
		claim = "sub"
	}
	name, _ := all[claim].(string)
	if name == "" {
		return api.Session{}, refusedToken("has no user name: claim %q is empty or not a string", claim)
	}
	return api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: name},
		Expires: c.Expiry.Time().Add(clockSkew)}, nil
}

// bearer is a login with a token (RFC 7628). A token that is refused is told about in a message of its own, which the
// client answers before the login fails.
type bearer struct {
	a       *Authenticator
	refused error
	session api.Session
}

func (b *bearer) Session() api.Session { return b.session }

// Refusal tells the audit log of a refused token before the client has answered.
func (b *bearer) Refusal() error { return b.refused }

// invalidToken is what RFC 7628, section 3.2.2, has the client told.
const invalidToken = `{"status":"invalid_token"}`

func (b *bearer) Step(ctx context.Context, message []byte) ([]byte, bool, error) {
	if b.refused != nil {
		return nil, false, b.refused
	}
	as, token, err := parseBearer(message)
	if err != nil {
		return nil, false, err
	}
	s, err := b.a.Token(ctx, "", token)
	if err == nil && as != "" && as != tenancy.Local(s.Principal.Name) {
		err = errOther()
	}
	if err != nil {
		b.refused = err
		return []byte(invalidToken), false, nil
	}
	b.session = s
	return nil, true, nil
}

// parseBearer reads a client's first message: "n,a=AS,^Aauth=Bearer TOKEN^A^A", with other pairs after the token that
// nobody needs (KIP-342).
func parseBearer(message []byte) (as, token string, err error) {
	wrong := api.Errorf(api.CodeAuthenticationFailed, "authentication failed: malformed OAUTHBEARER message")
	parts := bytes.Split(message, []byte{1})
	if len(parts) < 4 || len(parts[len(parts)-1])+len(parts[len(parts)-2]) > 0 {
		return "", "", wrong
	}
	binding, as, ok := strings.Cut(string(parts[0]), ",")
	if !ok || binding != "n" && binding != "y" || !strings.HasSuffix(as, ",") {
		return "", "", wrong
	}
	if as = strings.TrimSuffix(as, ","); as != "" {
		if as, ok = strings.CutPrefix(as, "a="); !ok {
			return "", "", wrong
		}
		as = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(as)
	}
	for _, pair := range parts[1 : len(parts)-2] {
		key, value, _ := strings.Cut(string(pair), "=")
		scheme, rest, _ := strings.Cut(value, " ")
		if key == "auth" && strings.EqualFold(scheme, "Bearer") && rest != "" && token == "" {
			token = strings.TrimSpace(rest)
		} else if key == "auth" || key == "" {
			return "", "", wrong
		}
	}
	if token == "" {
		return "", "", wrong
	}
	return as, token, nil
}
