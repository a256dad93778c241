package copier

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// The messages between clusters have the encoding of package wire. A change of them needs another Copier.Name.

// probesMax bounds the probes in one request, which then has less than 1 MiB.
const probesMax = 1000

// request asks for a page. If it has probes, it asks only for the answers to those.
type request struct {
	tenants []tenancy.Key
	known   digest       // the page.version that the target has, or zero
	after   registry.Key // the last key of the previous page
	probes  []probe
}

// probe asks whether an export would show an exchange or a queue, or without a name a virtual host. With a topic ID, it
// also asks whether the queue's topic with that ID is gone.
type probe struct {
	name    mq.Name
	topicID [16]byte
}

// item is an exported definition.
type item struct {
	registry.Entry          // portable
	topicID        [16]byte // of a queue's topic at the source
	echo           bool
}

// page is a part of an export. It has only the version if the target knows that one.
type page struct {
	version digest
	items   []item // in key order
	more    bool
	summary // in the last page
}

// summary is the part of an export that follows the items.
type summary struct {
	tombstones []digest
	// hiddenNeeded counts the definitions that the mirror's user may not describe and that mirrored queues depend on.
	// hiddenOthers counts the other ones.
	hiddenNeeded, hiddenOthers uint64
	// unmirrored counts the declared, writable queues whose topics the mirror does not copy.
	unmirrored uint64
}

func putKey(b []byte, k registry.Key) []byte {
	return wire.PutStrings(append(b, byte(k.Kind)), k.VHost, k.Name, k.Destination, k.RoutingKey, k.Arguments)
}

func readKey(r *wire.Reader) registry.Key {
	return registry.Key{Kind: registry.Kind(r.Byte()), VHost: r.Str(), Name: r.Str(), Destination: r.Str(),
		RoutingKey: r.Str(), Arguments: r.Str()}
}

// putEntry encodes a portable entry. Stored digests depend on it.
func putEntry(b []byte, e registry.Entry) []byte {
	return append(wire.PutBool(wire.PutString(putKey(b, e.Key), e.Value), e.AutoDelete), e.Revision)
}

func readEntry(r *wire.Reader) registry.Entry {
	return registry.Entry{Key: readKey(r), Value: r.Str(), AutoDelete: r.Bool(), Revision: r.Byte()}
}

func putDigest(b []byte, d digest) []byte { return append(b, d[:]...) }

func read16(r *wire.Reader) (out [16]byte) {
	for i := range out {
		out[i] = r.Byte()
	}
	return out
}

func (req request) encode() []byte {
	b := wire.PutList(nil, req.tenants, func(b []byte, k tenancy.Key) []byte { return wire.PutString(b, string(k)) })
	b = putKey(putDigest(b, req.known), req.after)
	return wire.PutList(b, req.probes, func(b []byte, p probe) []byte {
		return append(wire.PutStrings(b, p.name.VHost, p.name.Name), p.topicID[:]...)
	})
}

func parseRequest(b []byte) (req request, _ error) {
	const probeBytesMin = 18
	r := wire.NewReader(b)
	req.tenants = wire.List(&r, 1, func() tenancy.Key { return tenancy.Key(r.Str()) })
	req.known, req.after = read16(&r), readKey(&r)
	req.probes = wire.List(&r, probeBytesMin, func() probe {
		return probe{name: mq.Name{VHost: r.Str(), Name: r.Str()}, topicID: read16(&r)}
	})
	if len(req.probes) > probesMax {
		r.Fail("too many probes")
	}
	return req, r.End()
}

func putItem(b []byte, it item) []byte {
	return wire.PutBool(append(putEntry(b, it.Entry), it.topicID[:]...), it.echo)
}

func (p page) encode() []byte {
	b := putDigest(nil, p.version)
	b = wire.PutList(b, p.items, putItem)
	b = wire.PutBool(b, p.more)
	b = wire.PutList(b, p.tombstones, putDigest)
	b = wire.PutUint(b, p.hiddenNeeded)
	b = wire.PutUint(b, p.hiddenOthers)
	return wire.PutUint(b, p.unmirrored)
}

// parsePage accepts only items that follow a key in ascending order.
func parsePage(b []byte, after registry.Key) (p page, _ error) {
	const itemBytesMin = 26
	r := wire.NewReader(b)
	p.version = read16(&r)
	count := r.Count(itemBytesMin)
	for i := 0; i < count && r.Err() == nil; i++ {
		it := item{Entry: readEntry(&r), topicID: read16(&r), echo: r.Bool()}
		if !slices.Contains(copiedKinds, it.Kind) || it.Compare(after) <= 0 {
			r.Fail("a definition that is out of order or of an unknown kind")
		}
		if i >= registry.MaxEntries {
			r.Fail("too many definitions")
		}
		p.items = append(p.items, it)
		after = it.Key
	}
	p.more = r.Bool()
	p.tombstones = wire.List(&r, len(digest{}), func() digest { return read16(&r) })
	p.hiddenNeeded, p.hiddenOthers, p.unmirrored = r.Uint(), r.Uint(), r.Uint()
	if p.more && count == 0 || len(p.tombstones) > registry.MaxEntries {
		r.Fail("an empty page, or too many tombstones")
	}
	return p, r.End()
}

func parseAnswers(b []byte, count int) ([]bool, error) {
	r := wire.NewReader(b)
	answers := wire.List(&r, 1, r.Bool)
	if len(answers) != count {
		r.Fail("a wrong number of answers")
	}
	return answers, r.End()
}
