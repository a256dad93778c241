package brokercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/secure"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// devCertificates is how long certificates are valid: longer than any development cluster is used.
const devCertificates = 10 * 365 * 24 * time.Hour

// devSecretsKey is the name of the key file in the cluster's directory.
const devSecretsKey = "secrets.key"

// keepSecretsKey gives the brokers the key of an earlier start with --secure, because that cluster goes on encrypting.
func keepSecretsKey(dir string, configs []broker.Config) {
	keyFile := filepath.Join(dir, devSecretsKey)
	if _, err := os.Stat(keyFile); err != nil {
		return
	}
	for i := range configs {
		configs[i].SecretsKeyFile = keyFile
	}
}

// secureDev gives the brokers and their clients certificates, and the brokers a secrets key, unless an earlier start
// has.
func secureDev(dir string, configs []broker.Config) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	ca, _, err := secure.OpenAuthority(filepath.Join(dir, "certs"))
	if err != nil {
		return err
	}
	keyFile := filepath.Join(dir, devSecretsKey)
	if _, err := secure.GenerateSecretsKey(keyFile); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	for i := range configs {
		cfg := &configs[i]
		cfg.SecretsKeyFile = cmp.Or(cfg.SecretsKeyFile, keyFile)
		cfg.TLSDir = filepath.Join(dir, "certs", fmt.Sprintf("broker-%d", cfg.ID))
		if err := dropStaleCertificate(cfg.TLSDir, cfg.AdvertiseHost); err != nil {
			return err
		}
		err := once(cfg.TLSDir, func() error {
			return ca.IssueBroker(cfg.TLSDir, fmt.Sprint(cfg.ID), []string{cfg.AdvertiseHost}, devCertificates)
		})
		if err != nil {
			return err
		}
	}
	clients := filepath.Join(dir, "clients")
	return once(clients, func() error { return ca.IssueClient(clients, "admin", devCertificates) })
}

// dropStaleCertificate removes a broker's certificate directory if it was issued for another advertised host.
func dropStaleCertificate(dir, host string) error {
	cert, err := textfile.ReadKeyPair(filepath.Join(dir, secure.CertFile), filepath.Join(dir, secure.KeyFile))
	if err == nil && host != devLoopback && cert.Leaf.VerifyHostname(host) != nil {
		return os.RemoveAll(dir)
	}
	return nil
}

// once calls issue unless there is a certificate in dir.
func once(dir string, issue func() error) error {
	_, err := os.Stat(filepath.Join(dir, secure.CertFile))
	if errors.Is(err, fs.ErrNotExist) {
		return issue()
	}
	return err
}

// writeClientSettings writes files that clients take as they are, beside the certificate in root/clients. It is
// called at each start, when the brokers listen: their ports may change.
func writeClientSettings(root string, brokers []*broker.Broker) error {
	dir, err := filepath.Abs(filepath.Join(root, "clients"))
	if err != nil {
		return err
	}
	var grpc, kafka []string
	for _, b := range brokers {
		grpc, kafka = append(grpc, b.GRPCAddr()), append(kafka, b.KafkaAddr())
	}
	ca, cert, key := filepath.Join(dir, secure.CAFile), filepath.Join(dir, secure.CertFile),
		filepath.Join(dir, secure.KeyFile)
	both := filepath.Join(dir, "client.pem")
	var pem []byte
	for _, name := range []string{key, cert} {
		b, err := textfile.ReadFile(name, textfile.MaxBytes)
		if err != nil {
			return err
		}
		pem = append(pem, b...)
	}
	seeds := strings.Join(kafka, ",")
	for name, lines := range map[string][]string{
		both: {string(pem)},
		// kcat -F kcat.conf, and whatever else is made with librdkafka
		filepath.Join(dir, "kcat.conf"): {
			"bootstrap.servers=" + seeds, "security.protocol=ssl", "ssl.ca.location=" + ca, "ssl.certificate.location=" + cert,
			"ssl.key.location=" + key,
		},
		// --command-config of Kafka's own tools
		filepath.Join(dir, "java.properties"): {
			"bootstrap.servers=" + seeds, "security.protocol=SSL", "ssl.truststore.type=PEM", "ssl.truststore.location=" + ca,
			"ssl.keystore.type=PEM", "ssl.keystore.location=" + both,
		},
		filepath.Join(dir, "flotilla.yaml"): {"brokers: [" + strings.Join(grpc, ", ") + "]", fmt.Sprintf("tls-dir: %q", dir)},
	} {
		if err := os.WriteFile(name, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}
