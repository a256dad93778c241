package pulsar

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"sync"

	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/apache/pulsar-client-go/pulsar/crypto"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

var keyPair = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// keys gives all producers and consumers the same key pair.
type keys struct{}

func (keys) PublicKey(name string, metadata map[string]string) (*crypto.EncryptionKeyInfo, error) {
	pair, err := keyPair()
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKIXPublicKey(&pair.PublicKey)
	block := &pem.Block{Type: "PUBLIC KEY", Bytes: der}
	return crypto.NewEncryptionKeyInfo(name, pem.EncodeToMemory(block), metadata), err
}

func (keys) PrivateKey(name string, metadata map[string]string) (*crypto.EncryptionKeyInfo, error) {
	pair, err := keyPair()
	if err != nil {
		return nil, err
	}
	block := &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(pair)}
	return crypto.NewEncryptionKeyInfo(name, pem.EncodeToMemory(block), metadata), nil
}

// encryptionOf and decryptionOf are nil without the option encrypted=true.
func encryptionOf(step harness.Step) *pulsar.ProducerEncryptionInfo {
	if !step.Bool("encrypted") {
		return nil
	}
	return &pulsar.ProducerEncryptionInfo{KeyReader: keys{}, Keys: []string{"key"}}
}

func decryptionOf(step harness.Step) *pulsar.MessageDecryptionInfo {
	if !step.Bool("encrypted") {
		return nil
	}
	return &pulsar.MessageDecryptionInfo{KeyReader: keys{}}
}
