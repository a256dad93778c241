package mirroring

import (
	"math/rand/v2"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The ID of the topic sensors in each cluster.
const sourceID, targetID api.PartitionID = 1, 11

// cluster stands in for a coordinator. Its topic sensors stores sensors/#.
type cluster struct {
	t        testing.TB
	rules    *rules.Set
	state    *state.State
	journal  Journal
	commands int
}

func newCluster(t testing.TB, sensors api.PartitionID) *cluster {
	topic := func(name, filters string, id api.PartitionID) *metadata.Topic {
		return &metadata.Topic{Name: name, Settings: map[string]string{mqtt.FiltersSetting: filters},
			Partitions: []*metadata.Partition{{Topic: name, Group: transport.GroupID(id)}}}
	}
	return &cluster{t: t, state: state.New(), rules: rules.New(&metadata.State{Level: feature.MirroredState,
		Topics: map[string]*metadata.Topic{"sensors": topic("sensors", "sensors/#", sensors),
			mqtt.DefaultTopic: topic(mqtt.DefaultTopic, "", sensors+1)}})}
}

// apply passes the changes through their stored format.
func (c *cluster) apply(changes ...state.Change) []state.Outcome {
	var b, decoded state.Batch
	for _, change := range changes {
		b.Commands = append(b.Commands, state.Command{Change: change})
	}
	if err := state.Decode(state.Encode(&b), &decoded); err != nil {
		c.t.Fatal(err)
	}
	outcomes, _ := c.state.Apply(&decoded)
	c.journal.Record(c.state.Touched())
	c.commands += len(changes)
	return outcomes
}

// add gives the cluster offline sessions of its own.
func (c *cluster) add(sessions ...*state.Session) {
	var changes []state.Change
	for _, x := range sessions {
		changes = append(changes, &state.CopySession{Link: "setup", Session: x})
	}
	c.apply(append(changes, &state.Promote{Link: "setup"})...)
}

func session(clientID, filter string, position record.Offset) *state.Session {
	sub := state.Subscription{Subscription: mqtt.Subscription{Filter: filter, QoS: 1}, Since: state.Positions{sourceID: 0}}
	return &state.Session{Terms: state.Terms{Key: state.Key{Name: clientID}, Expiry: mqtt.NeverExpires}, DisconnectedMs: 1,
		Subscriptions: map[string]state.Subscription{filter: sub}, Positions: state.Positions{sourceID: position}}
}

func retained(topic string, bytes int) *state.CopyRetained {
	m := &mqtt.Message{Topic: topic, Payload: make([]byte, bytes), Retain: true, Expiry: rand.Uint32()}
	return &state.CopyRetained{Retained: &state.Retained{Message: m, Ref: state.Ref{Partition: sourceID}}}
}

// link mirrors the topic sensors.
type link struct {
	source, target *cluster
	progress       Progress
	ends           []End
	final          bool
}

func newLink(t testing.TB, end record.Offset) *link {
	return &link{source: newCluster(t, sourceID), target: newCluster(t, targetID),
		ends: []End{{api.TopicPartition{Topic: "sensors"}, end}}}
}

func (l *link) export(req Request) *Page {
	src := NewSource(l.source.rules, Export{Request: req, Target: "west", Final: l.final, Topics: []string{"sensors"}})
	return src.Page(l.source.state, &l.source.journal)
}

func (l *link) load(page []byte, after state.Item) (Result, error) {
	req := Import{Link: "dr", After: after, Topics: []string{"sensors"}, Ends: l.ends, Page: page}
	target, err := NewTarget(l.target.rules, req, Limits{Subscriptions: mqtt.DefaultMaxSubscriptions})
	if err != nil {
		return Result{}, err
	}
	return target.Result(l.target.apply(target.Plan(l.target.state, nil)...)), nil
}

// traffic is what one round has cost.
type traffic struct{ pages, entries, commands int }

func (l *link) round() (cost traffic) {
	req, before := Request{Since: l.progress.Since(false)}, l.target.commands
	var pass Pass
	var deferred Deferred
	for more := true; more; {
		page := l.export(req)
		encoded := page.Encode()
		result, err := l.load(encoded, req.After)
		if err != nil {
			l.target.t.Fatal(err)
		}
		pass.Add(page, len(encoded), result, false)
		if err := deferred.Add(page, req.After); err != nil {
			l.target.t.Fatal(err)
		}
		cost.pages++
		cost.entries += len(page.Entries)
		req.After, more = page.Last, page.More()
	}
	for _, groups := range deferred.Pages {
		result, err := l.load(groups, state.Item{})
		if err != nil {
			l.target.t.Fatal(err)
		}
		pass.AddResult(result)
	}
	l.progress.Finish(&pass, l.ends)
	cost.commands = l.target.commands - before
	return cost
}

func (l *link) copyOf(clientID string) *state.Session {
	return l.target.state.Session(state.Key{Name: clientID})
}
