package metadata

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// deletedTopicsMax bounds ObjectStore.DeletedTopics. The objects of further topics stay in the store.
const deletedTopicsMax = 100_000

// ObjectStore is what the cluster records about its prefix in the object store (feature.Tiering). It is zero until the
// store is first used, and never holds an address or a credential.
type ObjectStore struct {
	Owner StoreOwner `json:"owner"`
	// Access has the incarnation in which each broker found the owner object, or "" if the broker found that it has
	// another store or none.
	Access map[api.BrokerID]string `json:"access,omitempty"`
	// Agreed is set once all brokers have found the same owner object.
	Agreed bool `json:"agreed,omitempty"`
	// DeletedTopics are the IDs of deleted topics whose prefixes may still hold objects.
	DeletedTopics [][16]byte `json:"deleted_topics,omitempty"`
	// LastBackupMs is the time of the cluster's newest backup, in Unix ms; 0 if there is none.
	LastBackupMs int64 `json:"last_backup_ms,omitempty"`
}

// StoreOwner has the values that the cluster expects in its owner object.
type StoreOwner struct {
	// Epoch counts the completed writes.
	Epoch uint64 `json:"epoch"`
	// Token is the value of the last completed write. It is empty if the object is yet to be created.
	Token string `json:"token,omitempty"`
	// Next begins the value of the write in progress, if there is one.
	Next string `json:"next,omitempty"`
}

// InUse reports whether the cluster has begun to claim its prefix.
func (o *ObjectStore) InUse() bool { return o.Owner != StoreOwner{} }

// WithoutStoreAccess lists the brokers that have not found the owner object, except offline ones that never reported.
func (s *State) WithoutStoreAccess() (ids []api.BrokerID) {
	for id, b := range s.Brokers {
		found, reported := s.ObjectStore.Access[id]
		if reported && found == "" || found != b.Incarnation && b.AwaySinceMs == 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// SetStoreOwner replaces ObjectStore.Owner. It is skipped unless the present value is From.
type SetStoreOwner struct {
	storeCommand
	From StoreOwner `json:"from"`
	To   StoreOwner `json:"to"`
}

// SetStoreAccess sets a broker's entry of ObjectStore.Access.
type SetStoreAccess struct {
	storeCommand
	Broker      api.BrokerID `json:"broker"`
	Incarnation string       `json:"incarnation"`
}

// ForgetDeletedTopics removes entries of ObjectStore.DeletedTopics.
type ForgetDeletedTopics struct {
	storeCommand
	IDs [][16]byte `json:"ids"`
}

// SetLastBackup sets ObjectStore.LastBackupMs.
type SetLastBackup struct {
	storeCommand
	TimeMs int64 `json:"time_ms"`
}

func (*SetStoreOwner) kind() string       { return "set-store-owner" }
func (*SetStoreAccess) kind() string      { return "set-store-access" }
func (*ForgetDeletedTopics) kind() string { return "forget-topics" }
func (*SetLastBackup) kind() string       { return "set-last-backup" }

type storeCommand struct{}

func (storeCommand) check(s *State) error {
	if s.Level < feature.Tiering {
		return api.Errorf(api.CodePolicyViolation, "the object store needs feature level %d: upgrade all brokers first",
			feature.Tiering)
	}
	return nil
}

func (c *SetStoreOwner) apply(ch *change) (Result, error) {
	if ch.s.ObjectStore.Owner != c.From {
		return Result{Skipped: 1}, nil
	}
	ch.s.ObjectStore.Owner, ch.dirty = c.To, true
	ch.s.ObjectStore.Agreed = ch.s.ObjectStore.Agreed || ch.s.WithoutStoreAccess() == nil
	return Result{}, nil
}

func (c *SetStoreAccess) apply(ch *change) (Result, error) {
	access := map[api.BrokerID]string{}
	for id, incarnation := range ch.s.ObjectStore.Access {
		if ch.s.Brokers[id] != nil {
			access[id] = incarnation
		}
	}
	access[c.Broker] = c.Incarnation
	ch.s.ObjectStore.Access, ch.dirty = access, true
	return Result{}, nil
}

func (c *ForgetDeletedTopics) apply(ch *change) (Result, error) {
	var left [][16]byte
	for _, id := range ch.s.ObjectStore.DeletedTopics {
		if !slices.Contains(c.IDs, id) {
			left = append(left, id)
		}
	}
	ch.s.ObjectStore.DeletedTopics, ch.dirty = left, true
	return Result{}, nil
}

func (c *SetLastBackup) apply(ch *change) (Result, error) {
	ch.s.ObjectStore.LastBackupMs, ch.dirty = c.TimeMs, true
	return Result{}, nil
}

// recordDeleted ignores the topic's settings, because switching tiering off deletes no objects.
func (ch *change) recordDeleted(t *Topic) {
	if o := &ch.s.ObjectStore; o.InUse() && len(o.DeletedTopics) < deletedTopicsMax {
		o.DeletedTopics = append(slices.Clip(o.DeletedTopics), t.ID)
	}
}
