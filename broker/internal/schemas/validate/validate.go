// Package validate checks records against the schemas that their topic's settings require.
//
// A check first uses only this broker's cache of the registry, and never blocks. If the cache cannot accept a record,
// the check asks the registry's leader and makes a second pass. So a stale cache never rejects a record.
package validate

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

// Limits of one check.
const (
	maxRejections  = 1000 // that an error lists
	maxReasonBytes = 400
	maxLookups     = 1000 // distinct schema IDs that are not cached
	lookupTimeout  = 3 * time.Second
	passTimeout    = 10 * time.Second // for decoding payloads
)

// logEvery is the shortest time between two log lines about rejected records.
const logEvery = 10 * time.Second

// Validator makes the checks of one broker. All exported fields are required.
type Validator struct {
	Registry *store.Registry
	Logger   hclog.Logger
	// Rejected counts rejected records.
	Rejected func(float64)

	loggedAt atomic.Pointer[time.Time]
	mu       sync.RWMutex
	named    map[namedKey][]namedSubject
}

// Enabled reports whether a topic, which may be nil, validates anything.
func Enabled(t *metadata.Topic) bool {
	return t != nil && (t.Settings[metadata.ValueValidation] == "true" || t.Settings[metadata.KeyValidation] == "true" ||
		t.Settings[api.PubSubSchema] != "")
}

// Batch returns the check for one batch, or nil if the topic validates nothing.
func (v *Validator) Batch(t *metadata.Topic) partition.Check {
	if !Enabled(t) {
		return nil
	}
	return v.newCheck(t)
}

// Messages returns nil, or an error or nil for each message. With a Pub/Sub schema, it gives valid messages the headers
// that name their revision.
func (v *Validator) Messages(ctx context.Context, t *metadata.Topic, messages []api.Message) []error {
	if !Enabled(t) {
		return nil
	}
	c, errs := v.newCheck(t), make([]error, len(messages))
	c.begin()
	for i := range messages {
		errs[i] = c.message(&messages[i])
	}
	unavailable := c.fetch(ctx)
	c.begin()
	for i := range messages {
		if isMiss(errs[i]) {
			if errs[i] = unavailable; unavailable != nil {
				continue
			}
			errs[i] = c.message(&messages[i])
		}
		if errs[i] != nil {
			errs[i] = api.Errorf(api.CodeInvalidRecord, "message %d: %s", i, reason(errs[i]))
			v.report(t.Name, 1, errs[i])
		}
	}
	return errs
}

func (c *check) message(m *api.Message) error {
	value := m.Value
	if value == nil && c.revisions != nil {
		value = []byte{} // Pub/Sub's empty data is no tombstone
	}
	err := c.record(m.Key, value, lastHeader(m.Headers, schemaid.KeyHeader), lastHeader(m.Headers, schemaid.ValueHeader))
	if err == nil && c.revisions != nil {
		m.Headers = c.revisions.annotate(m.Headers)
	}
	return err
}

func lastHeader(headers []record.HeaderField, key string) (value []byte) {
	for _, h := range headers {
		if h.Key == key {
			value = h.Value
		}
	}
	return value
}

// report counts and logs a rejection, since some producers cannot be told the reason.
func (v *Validator) report(topic string, records int, err error) {
	v.Rejected(float64(records))
	last := v.loggedAt.Load()
	if (last == nil || time.Since(*last) > logEvery) && v.loggedAt.CompareAndSwap(last, new(time.Now())) {
		v.Logger.Info("schema validation rejected records", "topic", topic, "error", err)
	}
}
