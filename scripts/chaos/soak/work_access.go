package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/scripts/measure"
)

func init() { register("access", access) }

// access checks that a denying ACL holds at all times, and that a deleted user stays deleted after a cold start.
func access(ctx context.Context, w *workload) error {
	const topic = "read-only"
	deny := appACL("topic", topic, "write")
	deny.Deny = true
	// The ACL comes first, so a broker that knows the topic also knows the ACL.
	if err := eventually(ctx, func(ctx context.Context) error { return w.admin.CreateACLs(ctx, deny) }); err != nil {
		return err
	}
	if err := w.createTopic(ctx, topic, 1, nil); err != nil {
		return err
	}
	k, err := w.kafka(kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	refused := w.counter("refused writes")
	w.send(500*time.Millisecond, func(int) error {
		err := k.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			refused.Add(1)
			return nil
		}
		if err == nil {
			w.violation("a write that an ACL denies was acknowledged")
		}
		return err
	})
	w.coldStart = deletedUser(w)
	return nil
}

func deletedUser(w *workload) coldStartHooks {
	round := 0
	guest := func() string { return fmt.Sprint("guest-", round) }
	return coldStartHooks{
		beforeSnapshot: func(ctx context.Context) error { return w.admin.SetPassword(ctx, guest(), w.password) },
		afterSnapshot: func(ctx context.Context) error {
			err := w.admin.DeleteUser(ctx, guest())
			if err != nil { // an earlier attempt may have succeeded
				users, err := w.admin.ListUsers(ctx)
				if err == nil && !slices.ContainsFunc(users, func(u client.User) bool { return u.Name == guest() }) {
					return nil
				}
			}
			return err
		},
		whileAlone: func(broker int) {
			user := guest()
			round++
			w.wg.Go(func() {
				ctx, cancel := context.WithTimeout(w.ctx, attemptTimeout)
				defer cancel()
				for measure.Pause(ctx, retryPause) == nil {
					err := w.kafkaLogin(ctx, user, broker)
					if err == nil {
						w.violation("the deleted user %s logged in to broker %d", user, broker+1)
					} else if errors.Is(err, kerr.SaslAuthenticationFailed) {
						return
					}
				}
			})
		},
	}
}
