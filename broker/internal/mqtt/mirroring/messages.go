package mirroring

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// This file is the format of the messages between clusters. A change needs a copier with another name.

const (
	// A page ends after pageItems or pageBytes. The groups of its sessions come on top.
	pageItems = 8192
	pageBytes = 1 << 20
	// itemBytesMax bounds one item, and so the Raft entry that has its copy.
	itemBytesMax = 8 << 20
	// These bound what a target decodes.
	pageEntriesMax    = 2 * pageItems
	pagePartitionsMax = 1 << 20
	pageBytesMax      = 32 << 20
)

// Mark identifies the source's state at one time. The zero value asks for all items.
type Mark struct {
	// Epoch changes with the source's Journal, and with everything else that decides how items are exported.
	Epoch, Revision uint64
}

// Request asks for a tenant's items after one, or for those of them that have changed since a Mark.
type Request struct {
	Since Mark
	// After has the tenant, also in the first request of a round.
	After state.Item
}

// Page answers a Request.
type Page struct {
	Mark Mark
	// Full says that the page has all items of its range, and not only the changed ones.
	Full bool
	// Last ends the range, and is the After of the next request. It has no kind if the range has no end.
	Last state.Item
	// Denied says that items were left out, because the mirror's user may not read them.
	Denied bool
	// UsesDefault says that items were left out, because they follow the source's default topic.
	UsesDefault bool
	Partitions  []Partition
	Entries     []Entry
}

// Partition says what an ID in the items stands for.
type Partition struct {
	ID api.PartitionID
	api.TopicPartition
	// Named is set for the ID that subscriptions to the topic's name use.
	Named bool
	// Origin is the ID of the topic at the target, if the source mirrors it from there. Otherwise it is empty.
	Origin string
}

// Entry is one item.
type Entry struct {
	Item state.Item
	// Body is a state.Group, state.Session or state.Retained. Without one, the target must have no copy.
	Body []byte
	Loss Reason
}

// More reports whether another page follows.
func (p *Page) More() bool { return p.Last.Kind != 0 }

// covers reports whether an item lies in the range that follows another one.
func (p *Page) covers(after, item state.Item) bool {
	return item.Compare(after) > 0 && (!p.More() || item.Compare(p.Last) <= 0)
}

func putMark(b []byte, m Mark) []byte { return wire.PutUint(wire.PutUint(b, m.Epoch), m.Revision) }

func readMark(r *wire.Reader) Mark { return Mark{Epoch: r.Uint(), Revision: r.Uint()} }

func putItem(b []byte, item state.Item) []byte {
	return wire.PutString(append(b, byte(item.Kind)), item.Name)
}

func readItem(r *wire.Reader, tenant tenancy.Key) state.Item {
	item := state.Item{Kind: state.ItemKind(r.Byte()), Key: state.Key{Tenant: tenant, Name: r.Str()}}
	if item.Kind > state.RetainedItem {
		r.Fail("unknown kind of item")
	}
	return item
}

// Encode returns the bytes for DecodeRequest.
func (q Request) Encode() []byte {
	return putItem(wire.PutString(putMark(nil, q.Since), string(q.After.Tenant)), q.After)
}

// DecodeRequest fails with wire.ErrMalformed.
func DecodeRequest(b []byte) (q Request, _ error) {
	r := wire.NewReader(b)
	q.Since = readMark(&r)
	q.After = readItem(&r, tenancy.Key(r.Str()))
	return q, r.End()
}

// Encode returns the bytes for DecodePage.
func (p *Page) Encode() []byte {
	b := putItem(putMark(nil, p.Mark), p.Last)
	b = wire.PutBool(wire.PutBool(wire.PutBool(b, p.Full), p.Denied), p.UsesDefault)
	b = wire.PutList(b, p.Partitions, func(b []byte, v Partition) []byte {
		b = wire.PutInt(wire.PutString(wire.PutUint(b, uint64(v.ID)), v.Topic), int64(v.Partition))
		return wire.PutString(wire.PutBool(b, v.Named), v.Origin)
	})
	return wire.PutList(b, p.Entries, func(b []byte, e Entry) []byte {
		return append(wire.PutBytes(putItem(b, e.Item), e.Body), byte(e.Loss))
	})
}

// DecodePage decodes the answer to a request for the items after one. The bodies share the memory of b, and are not
// checked. It fails with wire.ErrMalformed.
func DecodePage(b []byte, after state.Item) (*Page, error) {
	r := wire.NewReader(b)
	if len(b) > pageBytesMax {
		r.Fail("the page is too large")
	}
	p := &Page{Mark: readMark(&r), Last: readItem(&r, after.Tenant), Full: r.Bool(), Denied: r.Bool(),
		UsesDefault: r.Bool()}
	if p.More() && p.Last.Compare(after) <= 0 {
		r.Fail("the page ends before it begins")
	}
	p.Partitions = readList(&r, pagePartitionsMax, func() Partition {
		return Partition{ID: api.PartitionID(r.Uint()),
			TopicPartition: api.TopicPartition{Topic: r.Str(), Partition: r.Int32()}, Named: r.Bool(), Origin: r.Str()}
	})
	p.Entries = readList(&r, pageEntriesMax, func() Entry {
		e := Entry{Item: readItem(&r, after.Tenant), Body: r.Raw(), Loss: Reason(r.Byte())}
		if e.Item.Kind == 0 || len(e.Body) > itemBytesMax || e.Loss > lastSourceReason {
			r.Fail("invalid entry")
		}
		return e
	})
	return p, r.End()
}

func readList[T any](r *wire.Reader, limit int, read func() T) (list []T) {
	n := r.Count(1)
	if n > limit {
		r.Fail("the list is too long")
	}
	for len(list) < n && r.Err() == nil {
		list = append(list, read())
	}
	return list
}
