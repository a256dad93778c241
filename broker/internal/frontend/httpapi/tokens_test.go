package httpapi_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/auth"
)

type signFunc func(user string, life time.Duration) string

func (c caller) issuer() (auth.TokenConfig, signFunc) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	c.must(err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	c.must(err)
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}})
	c.must(err)
	config := auth.TokenConfig{Keys: filepath.Join(c.TempDir(), "jwks.json"), Issuer: "tests", Audience: "flotilla"}
	c.must(os.WriteFile(config.Keys, set, 0o600))
	return config, func(user string, life time.Duration) string {
		token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: config.Issuer, Audience: jwt.Audience{config.Audience},
			Subject: user, Expiry: jwt.NewNumericDate(time.Now().Add(life))}).Serialize()
		c.must(err)
		return token
	}
}

// bearerTokens expects that only ada may use the topic b.
func bearerTokens(c caller, b *broker.Broker, sign signFunc) {
	valid, expired := sign("ada", time.Hour), sign("ada", -time.Hour)
	c.with("Authorization", "Bearer "+valid).want("POST /v1/topics/b/records", `{"value":"signed"}`, 200)
	c.with("Authorization", "Bearer "+sign("bo", time.Hour)).want("GET /v1/topics/b/records", "", 403)
	c.with("Authorization", "Bearer "+expired).want("GET /v1/topics/b/records", "", 401)
	c.want("GET /v1/topics/b/events?max=1&access_token="+valid, "", 200, "signed")
	c.want("GET /v1/topics/b/records?access_token="+valid, "", 400)

	c.base = "https://" + b.Addr("registry")
	for token, status := range map[string]int{valid: 200, expired: 401} {
		resp, err := c.with("Authorization", "bearer "+token).open("GET /subjects", nil)
		c.must(err)
		if c.must(resp.Body.Close()); resp.StatusCode != status {
			c.Errorf("the registry answered %s, want %d", resp.Status, status)
		}
	}
}
