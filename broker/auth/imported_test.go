package auth

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"strings"
	"testing"

	"github.com/xdg-go/scram"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq/importedhash"
)

func TestImportedHashNeedsThePassword(t *testing.T) {
	// RabbitMQ 4.2 exported this for the password secret-1.
	digest, salt, err := importedhash.Parse("rabbit_password_hashing_sha256",
		"eZ1FBw5duOi5FTO3Xelm3qfMb8RShSa9iAHl+oweLh9Wh0OI")
	if err != nil || !strings.HasPrefix(string(salt), "rabbit_password_hashing_sha256\x00\x79\x9d\x45\x07") {
		t.Fatalf("the stored salt is %q, %v", salt, err)
	}
	c := Credential{Iterations: 4096, Salt: salt}
	salted, _ := pbkdf2.Key(sha512.New, digest, salt, c.Iterations, sha512.Size)
	c.StoredKey, c.ServerKey, _ = KeysOf(api.ScramSHA512, salted)
	a := New(func(_ string, m api.Mechanism) (Credential, bool) { return c, m == api.ScramSHA512 })
	if _, err := a.Password(t.Context(), "a", "app", "secret-1"); err != nil {
		t.Error(err)
	}
	if _, err := a.Password(t.Context(), "b", "app", digest); err == nil {
		t.Error("the digest passes as the password")
	}
	if _, err := a.Signature(t.Context(), "c", "app", func(string) bool { return true }); err == nil {
		t.Error("the digest gives a secret key")
	}
	client, _ := scram.SHA512.NewClientUnprepped("app", digest, "")
	conversation := client.NewConversation()
	login, err := a.Begin(api.ScramSHA512, "d")
	var answer []byte
	for i := 0; i < 2 && err == nil; i++ {
		message, _ := conversation.Step(string(answer))
		answer, _, err = login.Step(t.Context(), []byte(message))
	}
	if api.CodeOf(err) != api.CodeAuthenticationFailed {
		t.Errorf("SCRAM with the digest: %v", err)
	}
}
