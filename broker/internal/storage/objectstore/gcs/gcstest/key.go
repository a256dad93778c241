package gcstest

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"os"
	"sync"
	"testing"
)

var privateKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// WriteKey writes a service account key that no cloud knows, and returns its public key.
func WriteKey(t testing.TB, path, email, tokenURL string) *rsa.PublicKey {
	t.Helper()
	key, err := privateKey()
	if err != nil {
		t.Fatal(err)
	}
	block := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	text, _ := json.Marshal(map[string]string{ // strings always encode
		"type": "service_account", "client_email": email, "private_key": string(block), "token_uri": tokenURL})
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return &key.PublicKey
}
