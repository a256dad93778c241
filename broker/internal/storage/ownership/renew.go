package ownership

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

const (
	// attemptsMax bounds the rounds of an operation that races with other brokers.
	attemptsMax   = 8
	tokenBytesMax = 128
)

var errContended = errors.New("the owner object keeps changing")

// observation is the owner object, and what the metadata expected when it was read.
type observation struct {
	expected metadata.StoreOwner
	token    string // empty if there is no object
	version  objectstore.Version
}

func (o observation) hasNext() bool {
	return o.expected.Next != "" && strings.HasPrefix(o.token, o.expected.Next)
}

func (f *Fence) name() string {
	return objectstore.OwnerName(metadata.LatestOf(f.cfg.Metadata).ClusterID)
}

func newToken(epoch uint64) string { return fmt.Sprintf("%d %s", epoch, rand.Text()) }

// tokenOf replaces content that cannot be a token by its hash, so that TakeOwnership can record and overwrite it.
func tokenOf(data []byte) string {
	valid := len(data) > 0 && len(data) <= tokenBytesMax
	for _, c := range data {
		valid = valid && c >= ' ' && c <= '~'
	}
	if !valid {
		return fmt.Sprintf("%x", sha256.Sum256(data))
	}
	return string(data)
}

// observe reads the owner object. It reports a mismatch only against metadata that was current during the read.
func (f *Fence) observe(ctx context.Context) (observation, error) {
	if f.cfg.Store == nil {
		return observation{}, ErrOtherStore
	}
	for range attemptsMax {
		seen := observation{expected: f.owner()}
		mismatch := ErrOtherStore
		if data, version, err := f.cfg.Store.Load(ctx, f.name()); err == nil {
			seen.token, seen.version, mismatch = tokenOf(data), version, objectstore.ErrFenced
		} else if !errors.Is(err, objectstore.ErrNotFound) {
			return seen, err
		}
		if seen.token == seen.expected.Token || seen.hasNext() {
			return seen, nil
		}
		if err := f.cfg.Metadata.Sync(ctx); err != nil {
			return seen, err
		}
		if f.owner() == seen.expected {
			return seen, mismatch
		}
	}
	return observation{}, errContended
}

// renew advances the owner object beyond an epoch, in three steps: record the next token in the metadata, write it to
// the object, and record that it was written. After a crash or a lost response the object holds one of the two recorded
// tokens. Each step is conditional, so any broker can continue, and a late step has no effect.
func (f *Fence) renew(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	for range attemptsMax {
		if o := f.owner(); o.Epoch == epoch && o.Next == "" {
			if err := f.announce(ctx, o, o.Token); err != nil {
				return err
			}
		}
		seen, err := f.observe(ctx)
		if err != nil || seen.expected.Epoch > epoch {
			return err
		}
		if err := f.complete(ctx, seen); err != nil && !errors.Is(err, objectstore.ErrConflict) {
			return err
		}
	}
	return errContended
}

// announce records a new token that is to replace the stored one.
func (f *Fence) announce(ctx context.Context, from metadata.StoreOwner, stored string) error {
	to := metadata.StoreOwner{Epoch: from.Epoch, Token: stored, Next: newToken(from.Epoch + 1)}
	_, err := f.cfg.Metadata.Propose(ctx, &metadata.SetStoreOwner{From: from, To: to})
	return err
}

// complete writes the announced token, and records that. The writer appends its ID, so that brokers with different
// stores cannot both hold the recorded value.
func (f *Fence) complete(ctx context.Context, seen observation) error {
	o := seen.expected
	if !seen.hasNext() {
		seen.token = fmt.Sprintf("%s %d", o.Next, f.cfg.ID)
		if err := f.cfg.Store.Replace(ctx, f.name(), []byte(seen.token), seen.version); err != nil {
			return err
		}
	}
	if err := f.probe(ctx, seen.token); err != nil {
		return err
	}
	_, err := f.cfg.Metadata.Propose(ctx,
		&metadata.SetStoreOwner{From: o, To: metadata.StoreOwner{Epoch: o.Epoch + 1, Token: seen.token}})
	return err
}

// probe checks once that the store refuses both kinds of conditional write. It writes what the object already holds.
func (f *Fence) probe(ctx context.Context, token string) error {
	if f.probed.Load() {
		return nil
	}
	if err := objectstore.CheckConditions(ctx, f.cfg.Store, f.name(), []byte(token)); err != nil {
		return err
	}
	f.probed.Store(true)
	return nil
}

// TakeOwnership overwrites a foreign owner object, or creates a missing one. That fences the previous owner.
func (f *Fence) TakeOwnership(ctx context.Context) error {
	if err := f.awaitSynced(ctx); err != nil {
		return err
	}
	s := metadata.LatestOf(f.cfg.Metadata)
	for range attemptsMax {
		seen, err := f.observe(ctx)
		if isMismatch(err) && f.cfg.Store != nil {
			if id, ok := f.otherWithAccess(s); ok {
				return fmt.Errorf("broker %d finds the owner object and broker %d does not: compare their --object-store", id,
					f.cfg.ID)
			}
			err = f.announce(ctx, seen.expected, seen.token)
		}
		if err != nil {
			return err
		}
		if err = f.renew(ctx, seen.expected.Epoch); err == nil {
			return f.compare(ctx, 0)
		} else if !isMismatch(err) {
			return err
		}
	}
	return errContended
}

// otherWithAccess finds an online broker that is not fenced. Then this broker's configuration is at fault.
func (f *Fence) otherWithAccess(s *metadata.State) (id int32, ok bool) {
	for _, b := range s.SortedBrokers() {
		if b.ID != f.cfg.ID && b.AwaySinceMs == 0 && s.ObjectStore.Access[b.ID] == b.Incarnation {
			return int32(b.ID), true
		}
	}
	return 0, false
}
