package broker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/auth"
)

// No request is sent: the clients only read their files.
func TestRefusedCredentialFilesAreReported(t *testing.T) {
	const (
		endpoint = "http://127.0.0.1:1"
		aws      = "aws_access_key_id=id\naws_secret_access_key=dummy"
		google   = `{"type":"service_account","client_email":"a@example.test","private_key":"dummy","token_uri":"` +
			endpoint + `"}`
	)
	for kind, valid := range map[string]string{
		"s3://bucket": aws, "gs://bucket": google, "azblob://account/objects": "a2V5",
		"token": "dummy", "oauth2": "id:dummy", "sigv4": aws, "google": google,
		"jwks": `{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`,
	} {
		b, path := &Broker{ctx: t.Context(), logins: auth.New(nil)}, filepath.Join(t.TempDir(), "file")
		err := os.WriteFile(path, []byte(valid), 0o600)
		switch {
		case kind == "jwks":
			err = errors.Join(err, b.logins.TakeTokens(auth.TokenConfig{Keys: path}, nil, hclog.NewNullLogger()))
		case strings.Contains(kind, "://"):
			b.cfg.ObjectStore = ObjectStoreConfig{URL: kind, Endpoint: endpoint, CredentialsFile: path}
		default:
			b.cfg.Iceberg = IcebergConfig{Catalog: endpoint, Auth: kind, CredentialsFile: path}
		}
		if err := errors.Join(err, b.openBucket(b.ctx), b.openIcebergCatalog(b.ctx)); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		for _, text := range []string{"", valid} {
			err := os.WriteFile(path, []byte(text), 0o600)
			if got := b.credentialWarnings(); err != nil || (len(got) == 0) != (text == valid) {
				t.Errorf("%s with %q: %q, %v", kind, text, got, err)
			}
		}
		for _, closer := range b.closers {
			closer()
		}
	}
}
