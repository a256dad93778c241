package validate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/payloads"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
)

// revisions validates values against a Pub/Sub schema. They carry no ID, so it tries each accepted revision.
type revisions struct {
	*check
	resource, encoding string
	first, last        string // revision IDs, which sort as their versions do; empty: no limit

	accepted []revision // newest first
	matched  int32      // the version of the last valid value
}

type revision struct {
	version int32
	parsed  *schema.Schema
}

func newRevisions(c *check, set map[string]string) *revisions {
	r := &revisions{check: c, resource: set[api.PubSubSchema], encoding: cmp.Or(set[api.PubSubEncoding], payloads.JSON),
		first: set[api.PubSubFirstRevision], last: set[api.PubSubLastRevision]}
	for _, e := range r.inRange(c.v.Registry.Cached(c.tenant, payloads.Subject(r.resource))) {
		parsed := e.Parsed()
		if parsed == nil {
			break
		}
		r.accepted = append(r.accepted, revision{e.Version.Version, parsed})
	}
	return r
}

func (r *revisions) inRange(s *store.Subject) (entries []*store.Entry) {
	if s == nil {
		return nil
	}
	for _, e := range slices.Backward(s.Versions) {
		id := payloads.RevisionID(e.Version.Version)
		if id < r.first || len(entries) == payloads.MaxRevisions {
			break
		}
		if r.last == "" || id <= r.last {
			entries = append(entries, e)
		}
	}
	return entries
}

func (r *revisions) validate(value []byte) error {
	var newest error
	for _, a := range r.accepted {
		if r.slow() {
			return errSlow
		}
		err := payloads.Check(a.parsed, r.encoding, value)
		if err == nil {
			r.matched = a.version
			return nil
		}
		newest = cmp.Or(newest, err)
	}
	switch {
	case !r.fetched:
		return r.miss()
	case newest == nil:
		return fmt.Errorf("schema %s was deleted, or has no revision that the topic accepts", r.resource)
	}
	return fmt.Errorf("schema %s in encoding %s: %w", r.resource, r.encoding, newest)
}

func (r *revisions) fetch(ctx context.Context) error {
	if r == nil {
		return nil
	}
	s, err := r.v.Registry.Refresh(ctx, r.tenant, payloads.Subject(r.resource))
	if err != nil {
		return err
	}
	r.accepted = nil
	for _, e := range r.inRange(s) {
		if parsed, err := r.v.Registry.Parse(ctx, e); err == nil {
			r.accepted = append(r.accepted, revision{e.Version.Version, parsed})
		} else if temporary(err) {
			return err
		}
	}
	return nil
}

// annotate returns a copy of headers that names the revision of the last valid value, whatever the publisher claimed.
func (r *revisions) annotate(headers []record.HeaderField) []record.HeaderField {
	headers = slices.DeleteFunc(slices.Clone(headers), func(h record.HeaderField) bool {
		return strings.HasPrefix(h.Key, payloads.HeaderPrefix)
	})
	return append(headers,
		record.HeaderField{Key: payloads.NameHeader, Value: []byte(r.resource)},
		record.HeaderField{Key: payloads.EncodingHeader, Value: []byte(r.encoding)},
		record.HeaderField{Key: payloads.RevisionHeader, Value: []byte(payloads.RevisionID(r.matched))})
}
