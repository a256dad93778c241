package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// certificates are what all systems and clients use for mutual TLS. A nil pointer stands for plaintext.
type certificates struct {
	dir            string
	client, server *tls.Config
}

const clientCertificate = "client-admin"

func brokerCertificate(i int) string { return fmt.Sprint("broker-", i+1) }

func newCertificates(ctx context.Context, binary, dir string) (*certificates, error) {
	args := append([]string{"certs", "cluster", "--dir", dir}, slices.Repeat([]string{"127.0.0.1"}, servers)...)
	if out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("certificates: %w: %s", err, out)
	}
	c := &certificates{dir: dir}
	var err error
	c.client, err = c.load(clientCertificate)
	for i := 0; i < servers && err == nil; i++ {
		c.server, err = c.load(brokerCertificate(i))
	}
	if err != nil {
		return nil, err
	}
	conf := append(c.properties(clientCertificate), "security.protocol=SSL")
	return c, os.WriteFile(c.path("client.properties"), []byte(strings.Join(conf, "\n")), 0o600)
}

func (c *certificates) path(name string) string { return filepath.Join(c.dir, name) }

// load reads a certificate and its key, and writes both to one file for Java.
func (c *certificates) load(name string) (*tls.Config, error) {
	ca, caErr := os.ReadFile(c.path("ca.crt"))
	cert, certErr := os.ReadFile(c.path(name + "/tls.crt"))
	key, keyErr := os.ReadFile(c.path(name + "/tls.key"))
	pair, err := tls.X509KeyPair(cert, key)
	if err = errors.Join(caErr, certErr, keyErr, err); err != nil {
		return nil, err
	}
	conf := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	conf.RootCAs.AppendCertsFromPEM(ca)
	return conf, os.WriteFile(c.path(name+".pem"), append(key, cert...), 0o600)
}

// properties configure a Kafka broker or client. The cipher is the one that Go chooses; Java's default is slower.
func (c *certificates) properties(name string) []string {
	return []string{"ssl.keystore.type=PEM", "ssl.keystore.location=" + c.path(name+".pem"), "ssl.truststore.type=PEM",
		"ssl.truststore.location=" + c.path("ca.crt"), "ssl.cipher.suites=TLS_AES_128_GCM_SHA256"}
}

// toolFlags connect one of Kafka's tools to servers.
func (c *certificates) toolFlags(addrs []string) []string {
	flags := []string{"--bootstrap-server", strings.Join(addrs, ",")}
	if c != nil {
		flags = append(flags, "--command-config", c.path("client.properties"))
	}
	return flags
}
