package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/procs"
)

// The users and ACLs are as many as a cluster may have.
const (
	users, aclsPerUser, tlsClients = 10_000, 2, 5000
	// loginTimeout is that of Kafka's Java client for setting up a connection.
	loginTimeout              = 10 * time.Second
	allowedTopic, deniedTopic = "allowed", "denied"
)

// secure gives the brokers certificates, and makes the trial's client a super user.
func (t *trial) secure(config *procs.Config) error {
	dir := filepath.Join(t.scratch, "certs")
	for i := range config.Brokers {
		if _, err := procs.IssueCertificate(t.binary, dir, "broker", strconv.Itoa(i+1), "127.0.0.1"); err != nil {
			return err
		}
	}
	admin, err := procs.IssueCertificate(t.binary, dir, "client", "admin")
	if err != nil {
		return err
	}
	config.Wrap = func(i int, argv []string) []string {
		return append(argv, "--tls-dir", filepath.Join(dir, fmt.Sprint("broker-", i+1)))
	}
	config.TLS, err = client.LoadTLS(admin)
	t.tls, t.clientFlags = config.TLS, []string{"--tls-dir", admin}
	return err
}

func (t *trial) secureIfAsked(config *procs.Config) error {
	if !t.secured {
		return nil
	}
	return t.secure(config)
}

func userName(i int) string { return fmt.Sprint("user-", i) }

// logins connects all clients at once, and has all of them connect again at once when a broker is killed.
func (t *trial) logins(ctx context.Context) error {
	if err := errors.Join(t.create(ctx, allowedTopic, 1, nil), t.create(ctx, deniedTopic, 1, nil)); err != nil {
		return err
	}
	if err := t.timed("Creation of the users and ACLs", func() error { return t.createUsers(ctx) }); err != nil {
		return err
	}
	clients := t.scaled(tlsClients)
	y := newTally(2 * clients)
	var timeouts, otherFailures atomic.Int64
	connectAll := func(ctx context.Context, first int) {
		for i := range clients {
			go until(ctx, func() error {
				err := t.login(ctx, y, userName(i))
				switch {
				case err == nil:
					y.add(first+i, noKey)
				case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
					timeouts.Add(1)
				default:
					otherFailures.Add(1)
				}
				return err
			})
		}
	}
	before, disconnect := context.WithCancel(ctx)
	defer disconnect()
	connectAll(before, 0)
	if err := t.timed("All clients log in", func() error { return y.await(ctx, clients) }); err != nil {
		return err
	}
	t.note("Attempts that timed out", float64(timeouts.Load()))
	t.note("Attempts that failed otherwise", float64(otherFailures.Load()))
	began := time.Now()
	disconnect()
	connectAll(ctx, clients)
	if err := errors.Join(t.killLeader(ctx, allowedTopic), t.noteDelivered(ctx, y)); err != nil {
		return err
	}
	t.note("All log in again during the kill, s", y.last.Sub(began).Seconds())
	return nil
}

func (t *trial) createUsers(ctx context.Context) error {
	var acls []client.ACL
	for i := range t.scaled(users) {
		for _, topic := range [aclsPerUser]string{allowedTopic, userName(i)} {
			acls = append(acls,
				client.ACL{Resource: "topic", Name: topic, Principal: "User:" + userName(i), Host: "*", Operation: "read"})
		}
	}
	for some := range slices.Chunk(acls, 500) {
		if err := t.admin.CreateACLs(ctx, some...); err != nil {
			return err
		}
	}
	return each(t.scaled(users), 32, func(i int) error { return t.admin.SetPassword(ctx, userName(i), "of "+userName(i)) })
}

// login connects to any broker with TLS and SCRAM, and checks the user's ACLs. The connection lasts until ctx ends.
func (t *trial) login(ctx context.Context, y *tally, user string) (err error) {
	addrs := t.cluster.KafkaAddrs()
	addr, deadline := addrs[rand.IntN(len(addrs))], time.Now().Add(loginTimeout)
	dialing, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: t.tls.RootCAs}}).DialContext(dialing, "tcp", addr)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer func() {
		if err != nil && stop() {
			_ = conn.Close()
		}
	}()
	w := &wire{conn: conn, in: bufio.NewReader(conn)}
	if err := authenticate(ctx, w, addr, user); err != nil {
		return err
	}
	resp, err := call[*kmsg.MetadataResponse](w, &kmsg.MetadataRequest{Version: 4,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new(allowedTopic)}, {Topic: new(deniedTopic)}}})
	for _, topic := range resp.Topics {
		if denied := topic.ErrorCode == kerr.TopicAuthorizationFailed.Code; denied != (*topic.Topic == deniedTopic) {
			y.violate(fmt.Errorf("%s gets error code %d for topic %s", user, topic.ErrorCode, *topic.Topic))
		}
	}
	return err
}

func authenticate(ctx context.Context, w *wire, addr, user string) error {
	mechanism := scram.Auth{User: user, Pass: "of " + user}.AsSha256Mechanism()
	_, err := call[*kmsg.SASLHandshakeResponse](w, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()})
	if err != nil {
		return err
	}
	session, next, err := mechanism.Authenticate(ctx, addr)
	for done := false; !done && err == nil; {
		var resp *kmsg.SASLAuthenticateResponse
		resp, err = call[*kmsg.SASLAuthenticateResponse](w, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: next})
		if err := errors.Join(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
			return err
		}
		done, next, err = session.Challenge(resp.SASLAuthBytes)
	}
	return err
}
