package access

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/auth"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
)

// plainLogin is what a user sends on connections without TLS. The zero value sends nothing.
type plainLogin struct{ user, password, secretKey string }

func (l plainLogin) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Basic " + encoded(l.user+":"+l.password)}, nil
}

func (plainLogin) RequireTransportSecurity() bool { return false }

// secretCredential is that of the password "secret". All users share it, because hashing is slow.
var secretCredential = sync.OnceValues(func() (c api.NewCredential, err error) {
	c = api.NewCredential{Mechanism: api.ScramSHA512, Iterations: 4096, Salt: []byte("sixteen bytes...")}
	c.SaltedPassword, err = pbkdf2.Key(sha512.New, "secret", c.Salt, c.Iterations, sha512.Size)
	return c, err
})

// withoutTLS replaces the user's certificate by a password.
func (t *trial) withoutTLS() *trial { return t.withoutTLSAs(t.own) }

// withoutTLSAs takes the stored name of a new user.
func (t *trial) withoutTLSAs(user string) *trial {
	credential, err := secretCredential()
	must(t.T, err)
	must(t.T, t.broker.AlterUser(t.ctx, api.AlterUserRequest{Name: user, Set: []api.NewCredential{credential}}))
	stored := inspect.Of(t.broker.Broker).Route.Metadata.Latest().Users[user].Credentials[api.ScramSHA512]
	t.certificate = nil
	t.plain = plainLogin{tenancy.LoginName(user), "secret", auth.SecretKey(auth.Credential{ServerKey: stored.ServerKey})}
	return t
}

func (t *trial) sendsPassword(config *tls.Config) bool { return config == nil && t.plain.user != "" }

func (c *httpClient) authorize(req *http.Request, body string) {
	switch login := c.t.plain; c.listener {
	case "console":
		resp, err := c.client.PostForm(c.site+"/login", url.Values{"name": {login.user}, "password": {login.password}})
		must(c.t.T, err)
		must(c.t.T, resp.Body.Close())
		for _, cookie := range resp.Cookies() {
			req.AddCookie(cookie)
		}
	case "sqs", "kinesis":
		must(c.t.T, v4.NewSigner().SignHTTP(c.t.ctx,
			aws.Credentials{AccessKeyID: login.user, SecretAccessKey: login.secretKey},
			req, fmt.Sprintf("%x", sha256.Sum256([]byte(body))), c.listener, "us-east-1", time.Now()))
	default:
		req.SetBasicAuth(login.user, login.password)
	}
}
