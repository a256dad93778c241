package broker

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/storecheck"
)

// StoreCheck is the result of ObjectStoreConfig.Check.
type StoreCheck struct {
	// OK is set if no step has failed.
	OK bool `json:"ok"`
	// Prefix begins the names of the scratch objects, below the store's own prefix.
	Prefix string           `json:"prefix"`
	Steps  []StoreCheckStep `json:"steps"`
	// Left lists the scratch objects that could not be deleted.
	Left []string `json:"left,omitempty"`
}

// StoreCheckStep describes one operation of a StoreCheck.
type StoreCheckStep struct {
	Operation string `json:"operation"`
	// Result is ok, warning, failed or skipped.
	Result string `json:"result"`
	// Cause is set if the step has failed: permission, credentials, bucket, kms, unreachable, incompatible or other.
	Cause string `json:"cause,omitempty"`
	// Permissions has the cloud's names of the permissions that a refused operation needs.
	Permissions []string `json:"permissions,omitempty"`
	// Advice says what to do about a failure.
	Advice string `json:"advice,omitempty"`
	// Detail is the store's error, the warning, or the reason for skipping the step.
	Detail string `json:"detail,omitempty"`
}

// Check tries each operation that brokers need on scratch objects, which it then deletes. It needs no cluster, and can
// run beside one. The timeout applies to each step. An error means that the store cannot be opened, or that ctx has
// ended; the result then has the steps so far.
func (c ObjectStoreConfig) Check(ctx context.Context, timeout time.Duration) (StoreCheck, error) {
	return withStore(c, func(s objectstore.Store) (StoreCheck, error) {
		report := storecheck.Run(ctx, s, timeout)
		err := ctx.Err()
		check := StoreCheck{OK: err == nil, Prefix: report.Prefix, Left: report.Left}
		for _, r := range report.Results {
			check.OK = check.OK && r.Outcome != storecheck.Failed
			check.Steps = append(check.Steps, StoreCheckStep{Operation: r.Operation, Result: string(r.Outcome),
				Cause: string(r.Cause), Permissions: r.Permissions, Advice: r.Advice, Detail: r.Detail})
		}
		return check, err
	})
}
