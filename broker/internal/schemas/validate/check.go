package validate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

var (
	// errMiss means that only the registry's leader can decide. It occurs only before check.fetch.
	errMiss = errors.New("the schema is not cached")
	errSlow = fmt.Errorf("validating the batch took more than %s: send smaller batches", passTimeout)
)

func isMiss(err error) bool { return errors.Is(err, errMiss) }

// check validates one batch, on one goroutine. It implements partition.Check.
type check struct {
	v      *Validator
	topic  string // as stored
	tenant tenancy.Key

	key, value *field     // nil: not validated
	revisions  *revisions // nil: no Pub/Sub schema
	fetched    bool

	// The rest belongs to one pass.
	began    time.Time
	missed   bool
	rejected []record.Rejection
}

func (v *Validator) newCheck(t *metadata.Topic) *check {
	c, set := &check{v: v, topic: t.Name, tenant: tenancy.Of(t.Name)}, t.Settings
	if set[metadata.KeyValidation] == "true" {
		c.key = newField(c, "key", set[metadata.KeyStrategy], set[metadata.KeyValidationLevel])
	}
	if set[metadata.ValueValidation] == "true" {
		c.value = newField(c, "value", set[metadata.ValueStrategy], set[metadata.ValueValidationLevel])
	}
	if set[api.PubSubSchema] != "" {
		c.revisions = newRevisions(c, set)
	}
	return c
}

func (c *check) begin() { c.began, c.missed, c.rejected = time.Now(), false, nil }

func (c *check) slow() bool { return time.Since(c.began) > passTimeout }

func (c *check) miss() error {
	c.missed = true
	return errMiss
}

func (c *check) Visit(index int32, key, value []byte, headers record.RawHeaders) {
	if index == 0 {
		c.begin()
	}
	if len(c.rejected) == maxRejections ||
		len(headers) == 0 && c.revisions == nil && c.key.passes(key) && c.value.passes(value) {
		return
	}
	var keyID, valueID []byte
	if len(headers) > 0 {
		keyID, valueID = headers.Last(schemaid.KeyHeader), headers.Last(schemaid.ValueHeader)
	}
	if err := c.record(key, value, keyID, valueID); err != nil && !isMiss(err) {
		c.rejected = append(c.rejected, record.Rejection{Index: index, Reason: reason(err)})
	}
}

// record checks all parts of a record, also after a miss, so that one fetch gets all that they need.
func (c *check) record(key, value, keyID, valueID []byte) error {
	var keyErr, valueErr error
	if c.key != nil && key != nil {
		keyErr = c.key.validate(key, keyID)
	}
	if c.value != nil && value != nil {
		valueErr = c.value.validate(value, valueID)
	}
	if c.revisions != nil && value != nil {
		valueErr = cmp.Or(valueErr, c.revisions.validate(value))
	}
	switch {
	case keyErr != nil:
		return fmt.Errorf("key: %w", keyErr)
	case valueErr != nil:
		return fmt.Errorf("value: %w", valueErr)
	}
	return nil
}

func (c *check) Finish(ctx context.Context) (again bool, err error) {
	if c.missed {
		return true, c.fetch(ctx)
	}
	if len(c.rejected) > 0 {
		err = &record.RejectedError{Records: c.rejected}
		c.v.report(c.topic, len(c.rejected), err)
	}
	return false, err
}

// fetch asks the registry for what the pass has missed. Its error is retriable.
func (c *check) fetch(ctx context.Context) error {
	if !c.missed {
		return nil
	}
	c.fetched = true
	ctx, cancel := context.WithTimeout(tenancy.WithKey(ctx, c.tenant), lookupTimeout)
	defer cancel()
	for _, fetch := range []func(context.Context) error{c.key.fetch, c.value.fetch, c.revisions.fetch} {
		if err := fetch(ctx); err != nil {
			// The cause is not wrapped: a timeout would tell the producer that its records may be stored.
			return api.Errorf(api.CodeCoordinatorNotAvailable, "the schema registry is unavailable: %v", err)
		}
	}
	return nil
}

func reason(err error) string {
	s := err.Error()
	return strings.Clone(strings.ToValidUTF8(s[:min(len(s), maxReasonBytes)], "?"))
}
