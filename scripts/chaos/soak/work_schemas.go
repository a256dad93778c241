package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

func init() { register("schemas", schemas) }

const versionsPerSubject = 20

// nthSchema is the registration with the number n.
func nthSchema(n int) (subject string, version int, text string) {
	return fmt.Sprint("soak-", n/versionsPerSubject), n%versionsPerSubject + 1,
		fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`, n)
}

// schemas checks that a registration is visible at once on the next broker, that a retry adds no version, and that an
// ID keeps its schema.
func schemas(_ context.Context, w *workload) error {
	cl, err := sr.NewClient(sr.URLs("https://"+w.registry.Addr()), sr.BasicAuth(appUser, w.password),
		sr.HTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: w.serverTLS, DisableKeepAlives: true}}))
	if err != nil {
		return err
	}
	var ids []int
	check := func(ctx context.Context, n int) error {
		subject, version, text := nthSchema(n)
		byVersion, err := cl.SchemaByVersion(ctx, subject, version)
		var byID sr.Schema
		if err == nil {
			byID, err = cl.SchemaByID(ctx, ids[n])
		}
		if e, ok := errors.AsType[*sr.ResponseError](err); ok && e.StatusCode == http.StatusNotFound {
			w.violation("%s version %d with ID %d is lost: %v", subject, version, ids[n], err)
		} else if err == nil && (byVersion.ID != ids[n] || byID.Schema != text) {
			w.violation("%s got ID %d; now its version has ID %d, and the ID is %s", text, ids[n], byVersion.ID, byID.Schema)
		}
		return err
	}
	registered, random := w.counter("registrations"), rand.New(rand.NewPCG(w.seed, 0))
	w.send(500*time.Millisecond, func(n int) error {
		n %= 2000 // a long run registers the same schemas again
		subject, _, text := nthSchema(n)
		return w.retry(func(ctx context.Context) error {
			id, err := cl.RegisterSchema(ctx, subject, sr.Schema{Schema: text}, -1, -1)
			if err != nil {
				return err
			}
			if n == len(ids) {
				ids = append(ids, id)
			} else if id != ids[n] {
				w.violation("%s got ID %d, and later %d", text, ids[n], id)
			}
			registered.Add(1)
			return errors.Join(check(ctx, n), check(ctx, random.IntN(len(ids))))
		})
	})
	checked := 0
	w.atEnd(func(ctx context.Context) error {
		for ; checked < len(ids); checked++ {
			if err := check(ctx, checked); err != nil {
				return err
			}
		}
		return nil
	})
	return nil
}
