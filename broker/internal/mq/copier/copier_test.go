package copier

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/registry"
	"github.com/flotilla-log/flotilla/broker/internal/mq/topology"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/wire"
)

// site is a cluster without topics, whose registry is a map. Package e2e/amqpmirror tests queues.
type site struct {
	*Copier
	state *metadata.State

	mu      sync.Mutex
	entries map[registry.Key]*registry.Entry
	writes  int
	full    bool // it refuses exchanges
}

func newSite(id string, entries ...registry.Entry) *site {
	s := &site{state: &metadata.State{ClusterID: id, Mirrors: map[string]*metadata.Mirror{}},
		entries: map[registry.Key]*registry.Entry{}}
	s.Copier = New(func() *metadata.State { return s.state }, s)
	s.put(entries...)
	return s
}

func (s *site) put(entries ...registry.Entry) {
	for _, e := range entries {
		s.entries[e.Key] = &e
	}
}

func (s *site) Entries(context.Context) ([]*registry.Entry, error) {
	return slices.Collect(maps.Values(s.entries)), nil
}

func (s *site) Import(_ context.Context, e registry.Entry, _ *metadata.Topic) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.full && e.Kind == registry.Exchange {
		return mq.Refuse(mq.PreconditionFailed, "the cluster has reached a limit")
	}
	s.writes++
	s.put(e)
	return nil
}

func (s *site) Discard(_ context.Context, e registry.Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	delete(s.entries, e.Key)
	return nil
}

func (*site) AffectedByPolicy(registry.Key, *registry.Entry, []*mq.Queue) *mq.Queue { return nil }

func (*site) Alternates() map[mq.Name]string { return nil }

func (*site) ChangesAlternate(registry.Key, *registry.Entry, map[mq.Name]bool) bool { return false }

func (s *site) wantExchanges(t *testing.T, want ...registry.Entry) {
	t.Helper()
	var got []registry.Entry
	for _, k := range slices.SortedFunc(maps.Keys(s.entries), registry.Key.Compare) {
		if k.Kind == registry.Exchange {
			got = append(got, *s.entries[k])
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("cluster %s has %+v, want %+v", s.state.ClusterID, got, want)
	}
}

func exchange(name, kind string) registry.Entry {
	return registry.Entry{Key: registry.Key{Kind: registry.Exchange, VHost: "/", Name: name},
		Value: string(append(wire.PutString(nil, kind), 1, 0, 0))}
}

// link implements module.Round.
type link struct {
	module.Round
	target *site
	mirror *metadata.Mirror
	source func(request []byte) ([]byte, error)
	final  bool
	memory any

	lost           []string
	fetches, bytes int
}

func (s *site) follow(source *site, name string) *link {
	m := &metadata.Mirror{Name: name, State: mirror.Active, SourceClusterID: source.state.ClusterID}
	s.state.Mirrors[name] = m
	return &link{target: s, mirror: m, source: func(request []byte) ([]byte, error) {
		return source.Export(context.Background(), module.Export{TargetClusterID: s.state.ClusterID, Request: request})
	}}
}

func (l *link) Link() *metadata.Mirror        { return l.mirror }
func (l *link) Final() bool                   { return l.final }
func (*link) Topics() []*metadata.Topic       { return nil }
func (*link) CopiesTenant(k tenancy.Key) bool { return k == tenancy.Default }
func (*link) Check() error                    { return nil }
func (l *link) Recall() any                   { return l.memory }
func (l *link) Remember(value any)            { l.memory = value }
func (*link) Warn(string, ...any)             {}

func (l *link) Lose(format string, args ...any) {
	l.lost = append(l.lost, fmt.Sprintf(format, args...))
}

func (l *link) Fetch(_ context.Context, _ []*metadata.Topic, request []byte) ([]byte, error) {
	reply, err := l.source(request)
	l.fetches++
	l.bytes += len(request) + len(reply)
	return reply, err
}

// run runs a round, which must report one loss with each of the texts.
func (l *link) run(t *testing.T, losses ...string) {
	t.Helper()
	l.lost, l.fetches, l.bytes, l.target.writes = nil, 0, 0, 0
	if err := l.target.Follow(t.Context(), l); err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(l.lost, losses, strings.Contains) {
		t.Fatalf("the round has lost %q, want %q", l.lost, losses)
	}
}

func TestPagesAndIdleRounds(t *testing.T) {
	var all []registry.Entry
	for i := range 100 {
		all = append(all, exchange(fmt.Sprintf("x%03d", i), "topic"))
	}
	east, west := newSite("east", all...), newSite("west")
	east.pageBytes = 400
	l := west.follow(east, "dr")
	l.run(t)
	west.wantExchanges(t, all...)
	if l.fetches != 10 {
		t.Errorf("the export had %d pages", l.fetches)
	}
	l.run(t)
	if west.writes > 0 || l.fetches > 1 || l.bytes > 64 {
		t.Errorf("an idle round took %d writes, %d requests and %d bytes", west.writes, l.fetches, l.bytes)
	}
	delete(west.entries, all[0].Key)
	l.run(t)
	west.wantExchanges(t, all...)
}

func TestFinalRoundNeedsOneVersion(t *testing.T) {
	east, west := newSite("east", exchange("a", "topic"), exchange("b", "topic")), newSite("west")
	east.pageBytes = 1
	l := west.follow(east, "dr")
	export := l.source
	l.source = func(request []byte) ([]byte, error) {
		defer east.put(exchange("c", "topic"))
		return export(request)
	}
	l.final = true
	if err := west.Follow(t.Context(), l); err == nil {
		t.Fatal("the round has accepted pages of two versions")
	}
	l.run(t)
	west.wantExchanges(t, exchange("a", "topic"), exchange("b", "topic"), exchange("c", "topic"))
}

func TestChangesReachAnOldSourceThatDidNotFollow(t *testing.T) {
	deleted, changed, own := exchange("deleted", "topic"), exchange("changed", "fanout"), exchange("own", "topic")
	east, west := newSite("east", deleted, exchange("changed", "topic")), newSite("west")
	west.follow(east, "dr").run(t)
	delete(west.state.Mirrors, "dr")
	delete(west.entries, deleted.Key)
	west.put(changed)
	east.put(own)
	east.follow(west, "back").run(t)
	east.wantExchanges(t, changed, own)
}

func TestNewMirrorWithAnOldName(t *testing.T) {
	migrated := exchange("migrated", "topic")
	west := newSite("west")
	west.follow(newSite("east", migrated), "dr").run(t)
	west.follow(newSite("north"), "dr").run(t)
	west.wantExchanges(t, migrated)
	if len(west.entries) != 1 {
		t.Errorf("obsolete records are left: %v", west.entries)
	}
}

func TestMirrorOfARestoredSource(t *testing.T) {
	queue := registry.Entry{Key: registry.Key{Kind: registry.Queue, VHost: "/", Name: "q"}, Value: "\x00"}
	copied := &definition{Entry: &queue, digest: digestOf(queue),
		topic: &metadata.Topic{Mirror: &metadata.TopicMirror{Link: "dr", Mode: metadata.MirrorFollowing}}}
	v := &view{definitions: []*definition{copied}}
	shared := map[digest]tenancy.Key{copied.digest: "", digestOf(exchange("x", "topic")): ""}
	for k, value := range encodeRecords(&metadata.Mirror{Name: "dr", SourceClusterID: "east"}, shared) {
		v.records = append(v.records, &registry.Entry{Key: k, Value: value})
	}
	if got := v.copiesOf(&metadata.Mirror{Name: "dr", SourceClusterID: "restored"}); len(got) != len(shared) {
		t.Errorf("the mirror has kept %d of its copies", len(got))
	}
}

func TestClustersThatMirrorEachOther(t *testing.T) {
	ofEast, ofWest := exchange("east", "topic"), exchange("west", "topic")
	east, west := newSite("east", ofEast), newSite("west", ofWest)
	toEast, toWest := east.follow(west, "from-west"), west.follow(east, "from-east")
	for _, l := range []*link{toEast, toWest, toEast} {
		l.run(t)
	}
	east.wantExchanges(t, ofEast, ofWest)
	delete(east.entries, ofEast.Key)
	for _, l := range []*link{toEast, toWest, toEast} {
		l.run(t)
		east.wantExchanges(t, ofWest)
	}
	west.wantExchanges(t, ofWest)
}

func TestFullRegistry(t *testing.T) {
	x := exchange("x", "topic")
	east, west := newSite("east", x), newSite("west")
	west.full = true
	l := west.follow(east, "dr")
	l.run(t, "reached a limit")
	l.run(t, "reached a limit")
	if west.writes > 0 || len(west.entries) > 0 {
		t.Errorf("a lasting refusal took %d writes, and left %v", west.writes, west.entries)
	}
	west.full = false
	l.run(t)
	west.wantExchanges(t, x)
	delete(east.entries, x.Key)
	l.run(t)
	west.wantExchanges(t)
}

func TestInvalidReplies(t *testing.T) {
	good, ofTenant, withRest := exchange("good", "topic"), exchange("x", "topic"), exchange("rest", "topic")
	ofTenant.VHost = tenancy.NewKey("acme").Qualify("/")
	withRest.Value += "\x00"
	reply := func(more bool, entries ...registry.Entry) []byte {
		p := page{version: digest{1}, more: more}
		for _, e := range entries {
			p.items = append(p.items, item{Entry: e})
		}
		return p.encode()
	}
	west := newSite("west")
	l := west.follow(newSite("east"), "dr")
	for name, b := range map[string][]byte{
		"cut short":       reply(false, good)[:30],
		"no version":      page{}.encode(),
		"out of order":    reply(false, good, good),
		"a lease":         reply(false, registry.Entry{Key: registry.Key{Kind: registry.Lease, Name: "1"}}),
		"a record":        reply(false, registry.Entry{Key: registry.Key{Kind: registry.Copies, VHost: "/"}}),
		"endless, empty":  reply(true),
		"endless, repeat": reply(true, good),
	} {
		l.source = func([]byte) ([]byte, error) { return b, nil }
		if err := west.Follow(t.Context(), l); err == nil || west.writes > 0 {
			t.Errorf("%s: %d writes, and the error %v", name, west.writes, err)
		}
	}
	l.source = func([]byte) ([]byte, error) {
		return reply(false, exchange("amq.topic", "fanout"), good, withRest, exchange("type", "none"), ofTenant), nil
	}
	l.run(t, "reserved prefix", "malformed", "unknown exchange type")
	west.wantExchanges(t, good)
}

func TestExportHasOnlyTheRequestedTenants(t *testing.T) {
	acme, x := tenancy.NewKey("acme"), exchange("x", "topic")
	x.VHost = acme.Qualify("/")
	east := newSite("east", x)
	for tenant, want := range map[tenancy.Key]int{tenancy.Default: 0, acme: 1} {
		reply, _ := east.Export(t.Context(), module.Export{Request: request{tenants: []tenancy.Key{tenant}}.encode()})
		if p, err := parsePage(reply, registry.Key{}); err != nil || len(p.items) != want {
			t.Errorf("tenant %q: %+v, %v", tenant, p, err)
		}
	}
}

func TestStoredFormat(t *testing.T) {
	x := exchange("x", "topic")
	if got := hex.EncodeToString(putEntry(nil, x)); got != "04012f01780000000905746f7069630100000000" {
		t.Errorf("the digest is that of %s", got)
	}
	west := newSite("west")
	west.follow(newSite("east", x), "dr").run(t)
	record := west.entries[registry.Key{Kind: 8, VHost: "/", Name: "dr", Destination: "east", RoutingKey: "2"}]
	if record == nil || hex.EncodeToString([]byte(record.Value)) != "c20de193788ec96ed21477b17e0adb88" {
		t.Errorf("the record is %+v", record)
	}
}

// FuzzMessages gives the same bytes to both sides. The target must store nothing that is invalid.
func FuzzMessages(f *testing.F) {
	entries := []registry.Entry{
		{Key: registry.Key{Kind: registry.VHost, VHost: "v"}, Value: "\x00\x00\x00"},
		{Key: registry.Key{Kind: registry.Policy, VHost: "v", Name: "p"}, Value: "\x01a\x03all\x00\x00"},
		exchange("x", "topic"),
		{Key: registry.Key{Kind: registry.Parameter, VHost: "/", Name: "max-queues", Destination: "vhost-limits"},
			Value: "1"},
		{Key: registry.Key{Kind: registry.Queue, VHost: "/", Name: "q"}, Value: "\x00\x01\x01t\x100123456789abcdef"},
		{Key: registry.Key{Kind: registry.ExchangeBinding, VHost: "/", Name: "x", Destination: "x", Arguments: "\x00"}},
	}
	for _, e := range entries {
		f.Add(page{version: digest{1}, items: []item{{Entry: e}}}.encode())
	}
	f.Add(request{tenants: []tenancy.Key{""}, after: entries[0].Key}.encode())
	f.Add(request{probes: []probe{{name: mq.Name{VHost: "/", Name: "q"}}}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		east, west := newSite("east", entries[2]), newSite("west")
		_, _ = east.Export(t.Context(), module.Export{Request: b}) // it must not panic
		l := west.follow(east, "dr")
		l.run(t)
		l.source = func([]byte) ([]byte, error) { return b, nil }
		_ = west.Follow(t.Context(), l) // most inputs are refused
		for _, e := range west.entries {
			if err := topology.CheckPortable(*e); e.Kind != registry.Copies && err != nil {
				t.Errorf("%+v was stored: %v", e, err)
			}
		}
	})
}
