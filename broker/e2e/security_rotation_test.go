package e2e

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/broker/api"
)

// If the old instances' attempts counted as guesses, their delays would add up to more than four minutes.
func TestFormerPasswordLocksNobodyOut(t *testing.T) {
	t.Parallel()
	s := startSecuredBroker(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	logIn := func(password string) error {
		cl, err := kgo.NewClient(kgo.SeedBrokers(s.Broker(1).KafkaAddr()), kgo.DialTLSConfig(s.userTLS),
			kgo.SASL(scram.Auth{User: "ada", Pass: password}.AsSha512Mechanism()))
		if err != nil {
			return err
		}
		defer cl.Close()
		return cl.Ping(ctx)
	}
	s.must(s.admin.SetPassword(ctx, "ada", adaPassword))
	s.must(s.admin.SetPassword(ctx, "ada", "another"))
	var old sync.WaitGroup
	for range 32 {
		old.Go(func() {
			if err := logIn(adaPassword); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("the former password: %v", err)
			}
		})
	}
	old.Wait()
	s.must(logIn("another"))
}

func TestSettingAPasswordAgainReplacesItsSalt(t *testing.T) {
	t.Parallel()
	s := startSecuredBroker(t)
	salt := func() []byte {
		users, err := s.Broker(1).DescribeUsers(t.Context(), []string{"ada"})
		s.must(err)
		return users[0].Salts[api.ScramSHA512]
	}
	if salt() != nil {
		t.Error("the salt of a secret key is offered for another password")
	}
	s.must(s.admin.SetPassword(t.Context(), "ada", adaPassword))
	before := salt()
	s.must(s.admin.SetPassword(t.Context(), "ada", adaPassword))
	if bytes.Equal(salt(), before) {
		t.Error("the salt has stayed, and with it the sessions")
	}

	before = salt()
	s.must(s.admin.SetPassword(t.Context(), "ada", "another"))
	if !bytes.Equal(salt(), before) {
		t.Fatal("a new password has replaced the salt")
	}
	s.must(s.admin.SetPassword(t.Context(), "ada", adaPassword))
	if bytes.Equal(salt(), before) {
		t.Error("the former password has its salt again, and with it its sessions")
	}
}
