package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/internal/netns"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// appUser is the user of the workloads. It is no super user, so brokers check its ACLs on every request.
const appUser = "app"

// credentials are generated for each run.
type credentials struct {
	certDir   string
	serverTLS *tls.Config // verifies brokers and presents no certificate
	mutualTLS *tls.Config // presents the certificate of appUser
	password  string      // of all users
	secretKey string      // signs the SQS requests of appUser
}

func (c *credentials) tlsDir(kind string, name any) string {
	return filepath.Join(c.certDir, fmt.Sprintf("%s-%v", kind, name))
}

func (c *credentials) issueCertificates(binary string) (err error) {
	if c.certDir, err = os.MkdirTemp("", "flotilla-soak-"); err != nil {
		return err
	}
	subjects := [][]string{{"client", "admin"}, {"client", appUser}}
	for i := range brokersMax {
		subjects = append(subjects,
			[]string{"broker", fmt.Sprint(i + 1), "127.0.0.1", netns.ClientHost(i), netns.PeerHost(i)})
	}
	for _, s := range subjects {
		if _, err := procs.IssueCertificate(binary, c.certDir, s[0], s[1], s[2:]...); err != nil {
			return err
		}
	}
	if c.mutualTLS, err = client.LoadTLS(c.tlsDir("client", appUser)); err != nil {
		return err
	}
	c.serverTLS = &tls.Config{RootCAs: c.mutualTLS.RootCAs}
	return nil
}

// createAppUser returns when all brokers know the user and its ACLs.
func (c *cluster) createAppUser(ctx context.Context) error {
	c.password = rand.Text()
	err := eventually(ctx, func(ctx context.Context) error {
		err := c.admin.CreateACLs(ctx, appACL("topic", "*", "all"), appACL("group", "*", "all"),
			appACL("mqtt-topic", "sensors/#", "all"), appACL("mqtt-topic", "probes/#", "all"),
			appACL("transactional-id", "*", "all"), appACL("cluster", "kafka-cluster", "alter"), appACL("subject", "*", "all"))
		if err == nil {
			c.secretKey, err = c.admin.SetPasswordAndKey(ctx, appUser, c.password)
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.awaitAppUser(ctx)
}

// awaitAppUser returns when the user can log in to all brokers.
func (c *cluster) awaitAppUser(ctx context.Context) error {
	for _, i := range c.members {
		err := eventually(ctx, func(ctx context.Context) error { return c.kafkaLogin(ctx, appUser, i) })
		if err != nil {
			return err
		}
	}
	return nil
}

func appACL(resource, name, operation string) client.ACL {
	return client.ACL{Resource: resource, Name: name, Principal: "User:" + appUser, Host: "*", Operation: operation}
}
