package partition

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/partition/internal/keyindex"
	"github.com/flotilla-log/flotilla/proto/record"
)

// Errors of reads and appends by key. All are definite.
var (
	// ErrNoKeyIndex: Settings.KeyIndex is off.
	ErrNoKeyIndex = errors.New("the topic has no key index: set key.index=true")
	// ErrKeyIndexBuilding: the index is being built or repaired. Try again.
	ErrKeyIndexBuilding = keyindex.ErrBuilding
	// ErrKeyConflict: the key's last offset is not the expected one. errors.As finds a *KeyConflictError.
	ErrKeyConflict = errors.New("the key's last offset does not match")
	// ErrKeyInTransaction: another producer's open transaction has a record of the key. Try again.
	ErrKeyInTransaction = errors.New("an open transaction has written the key: try again when it has ended")
)

// Limits of one ReadByKey.
const (
	MaxKeyRecords = 10_000
	MaxKeyBytes   = 16 << 20

	defaultKeyBytes = 1 << 20
)

// KeyRequest asks for a page of a key's records.
type KeyRequest struct {
	Key        []byte
	From       record.Offset // it may be outside of the log
	MaxRecords int           // 0: MaxKeyRecords
	MaxBytes   int           // of keys, values and headers; 0: 1 MiB. The first record may be larger
}

// KeyResult has records of one key: plain ones and those of committed transactions, up to the high watermark.
// Tombstones count as records.
type KeyResult struct {
	Records []record.Record
	Next    record.Offset // where the next page begins
	More    bool          // a limit has ended the page, which may be empty
	Pending bool          // a record of the key was left out, because its transaction is open
	record.Offsets
	LeaderEpoch int32
}

// LatestByKey returns the newest record of a key, if there is one. It is linearizable; see ConfirmLeader.
func (r *Replica) LatestByKey(ctx context.Context, key []byte) (KeyResult, error) {
	return r.readKey(ctx, key, func(l *keyLookup, res *KeyResult) error {
		q := keyindex.Query{From: l.LogStart, To: l.HighWatermark, Backward: true}
		_, err := l.each(ctx, q, func(rec record.Record, openBy int64) bool {
			if openBy != noProducer {
				res.Pending = true
				return true
			}
			res.Records = append(res.Records, rec)
			return false
		})
		res.Next = l.HighWatermark
		return err
	})
}

// ReadByKey returns records of a key, oldest first. It stops before one whose transaction is open, so that paging skips
// none. It is linearizable; see ConfirmLeader.
func (r *Replica) ReadByKey(ctx context.Context, req KeyRequest) (KeyResult, error) {
	if req.MaxRecords <= 0 || req.MaxRecords > MaxKeyRecords {
		req.MaxRecords = MaxKeyRecords
	}
	if req.MaxBytes <= 0 {
		req.MaxBytes = defaultKeyBytes
	}
	return r.readKey(ctx, req.Key, func(l *keyLookup, res *KeyResult) error {
		q, room := keyindex.Query{From: max(req.From, l.LogStart), To: l.HighWatermark}, min(req.MaxBytes, MaxKeyBytes)
		rest, err := l.each(ctx, q, func(rec record.Record, openBy int64) bool {
			room -= payloadBytes(rec)
			res.Pending = openBy != noProducer
			if res.Pending || len(res.Records) == req.MaxRecords || room < 0 && len(res.Records) > 0 {
				return false
			}
			res.Records = append(res.Records, rec)
			return true
		})
		res.Next, res.More = rest.From, rest.From < rest.To && !res.Pending
		return err
	})
}

// headerFieldBytes is the memory of an empty header.
const headerFieldBytes = 40

func payloadBytes(r record.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value) + headerFieldBytes
	}
	return n
}

func (r *Replica) readKey(ctx context.Context, key []byte, read func(*keyLookup, *KeyResult) error) (KeyResult, error) {
	if key == nil {
		return KeyResult{}, fmt.Errorf("%s: %w: the key is null", r.cfg.Name, record.ErrInvalid)
	}
	var res KeyResult
	term, err := r.lookUpKey(ctx, key, func(l *keyLookup) error {
		res = KeyResult{Offsets: l.Offsets}
		return read(l, &res)
	})
	if err == nil {
		err = r.ConfirmLeader(ctx, term)
	}
	if err != nil {
		return KeyResult{}, err
	}
	res.LeaderEpoch = int32(term)
	return res, nil
}
