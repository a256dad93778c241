package readersmodule

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metrics"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	// The pause between two surveys is pauseFactor times as long as the last one took, within these bounds.
	pauseMin, pauseMax = 5 * time.Second, 2 * time.Minute
	pauseFactor        = 50
	// unattendedPauseFactor replaces pauseFactor while nobody has scraped or asked for a history within attentionLasts.
	unattendedPauseFactor = 500
	attentionLasts        = time.Hour
	// deadLetterQueue is the kind, in the metrics, of a queue that gets dead letters.
	deadLetterQueue = "dead-letter-queue"
)

// gauges has the backlogs of the topics whose partition 0 this broker leads, so that the cluster has one series for
// each reader. Scrapes and the history only read the last survey. Surveys run on the goroutine of run.
type gauges struct {
	survey  *survey
	service *Service
	router  module.DeadLetterRouter
	metrics *metrics.Set
	wanted  chan struct{}             // a value ends the pause of an unattended broker
	asked   atomic.Pointer[time.Time] // the last scrape or request for a history
	last    atomic.Pointer[surveyed]

	// Only run uses these.
	routed   map[string]bool     // the last result of router
	deaths   map[string]sighting // by topic
	progress map[ref]*readers.Tracker
}

// surveyed is the result of one survey.
type surveyed struct {
	metrics.Backlogs
	samples map[metrics.ReaderKey]metrics.ReaderSample
	stalls  []stalled
}

// samples returns a copy of the last samples, without the topics that another broker has taken over since.
func (g *gauges) samples() map[metrics.ReaderKey]metrics.ReaderSample {
	out := map[metrics.ReaderKey]metrics.ReaderSample{}
	if last := g.last.Load(); last != nil {
		for key, sample := range last.samples {
			if g.reportsOn(key.Topic) {
				out[key] = sample
			}
		}
	}
	return out
}

// covers reports whether the last survey has all figures of a reader.
func (g *gauges) covers(key metrics.ReaderKey) bool {
	last := g.last.Load()
	if last == nil {
		return false
	}
	sample, ok := last.samples[key]
	return ok && sample.AcksPerSecond >= 0
}

// look leaves out the topics that another broker has taken over since the survey.
func (g *gauges) look() (out metrics.Backlogs) {
	g.attend()
	out.Histories = g.metrics.ReaderHistories()
	last := g.last.Load()
	if last == nil {
		return out
	}
	out.Omitted = last.Omitted
	for _, b := range last.Readers {
		if g.reportsOn(b.Topic) {
			out.Readers = append(out.Readers, b)
		}
	}
	return out
}

func (g *gauges) reportsOn(topic string) bool {
	r := g.survey.route
	p := r.Metadata.Latest().Find(api.TopicPartition{Topic: topic})
	if p == nil {
		return false
	}
	h := r.Replicas().Get(p)
	return h != nil && h.Leads()
}

// attend notes that somebody reads the results, which makes the surveys complete and frequent.
func (g *gauges) attend() {
	g.asked.Store(new(time.Now()))
	wake.Up(g.wanted)
}

func (g *gauges) attended() bool {
	at := g.asked.Load()
	return at != nil && time.Since(*at) < attentionLasts
}

func (g *gauges) run(ctx context.Context) {
	g.awaitAttention(ctx, pauseMin)
	for ctx.Err() == nil {
		began, attended := time.Now(), g.attended()
		g.last.Store(g.measure(ctx, attended))
		if attended {
			wake.Pause(ctx, pauseSince(began, pauseFactor))
		} else {
			g.awaitAttention(ctx, pauseSince(began, unattendedPauseFactor))
		}
	}
}

// pauseSince returns the pause after work that ends now.
func pauseSince(began time.Time, factor time.Duration) time.Duration {
	return min(max(factor*time.Since(began), pauseMin), pauseMax)
}

func (g *gauges) awaitAttention(ctx context.Context, limit time.Duration) {
	select {
	case <-g.wanted:
	case <-time.After(limit):
	case <-ctx.Done():
	}
}

// readInFirstPartition reports whether partition 0 has a queue's workers or a subscription. It calls no other broker.
func (g *gauges) readInFirstPartition(ctx context.Context, topic string) bool {
	backlogs, _ := g.survey.estimateHere(ctx, &share{Topic: topic, Partitions: []int32{0}}, &question{Cursors: true})
	return len(backlogs) > 0
}

// measure leaves out a topic while one of its partitions has no leader, because a partial sum would look like progress.
//
// Unless it is attended, it takes only the samples of the history, and only in the topics that are read in partition 0.
// So a cluster without queues and subscriptions makes no calls, and none reads from the object store.
func (g *gauges) measure(ctx context.Context, attended bool) *surveyed {
	s, out := g.survey.route.Metadata.Latest(), &surveyed{samples: map[metrics.ReaderKey]metrics.ReaderSample{}}
	var topics []*metadata.Topic
	for name, t := range s.AllTopics() {
		if t.Kind != metadata.KindData || t.Internal || !g.reportsOn(name) {
			continue
		}
		if attended || g.readInFirstPartition(ctx, name) {
			topics = append(topics, t)
		}
	}
	if len(topics) == 0 || s.Level < feature.Readers {
		g.progress = nil
		return out
	}
	var refs []ref
	refs, out.Omitted = g.survey.estimate(ctx, topics, true).largest()
	if attended && len(refs) > 0 {
		g.findDeadLetterRoutes(ctx)
	}
	measures := g.survey.measure(ctx, topics, refs, question{LocalOnly: !attended, Positions: attended}).measures
	out.stalls = g.observe(s, measures, time.Now())
	if attended {
		g.findDeaths(ctx, s, topics, measures)
	}
	for r, m := range measures {
		kind, name := r.identify(s)
		if attended {
			out.Readers = append(out.Readers, metrics.Backlog{Topic: r.Topic, Kind: g.label(s, r.Topic, kind), Reader: name,
				Messages: m.Backlog, AgeMs: m.AgeMs})
		}
		sample := sampleOf(kind, m.Backlog, m.AgeMs, m.Rates)
		if r.Cursor { // only Pulsar's own list has the rates of a cursor
			sample.AcksPerSecond = readers.Unknown
		}
		out.samples[keyOf(s.Topic(r.Topic), kind, name)] = sample
	}
	if attended {
		out.Readers = append(out.Readers, g.service.tableBacklogs(ctx, topics)...)
	}
	return out
}

// findDeadLetterRoutes keeps the last result after a failure, so that the labels of a series do not change.
func (g *gauges) findDeadLetterRoutes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.survey.route.CallTimeout)
	defer cancel()
	routed, err := g.router.DeadLetterTopics(ctx)
	if err == nil {
		g.routed = routed
	}
}

// sighting is what the messages of a queue have said, and its extent at that time.
type sighting struct {
	death
	extent extent
}

// extent changes when messages arrive or leave, also if their number stays the same.
type extent struct{ backlog, oldestOffsets int64 }

func (m *measure) extent() extent {
	e := extent{backlog: m.Backlog}
	for _, p := range m.Positions {
		e.oldestOffsets += int64(p.Offset)
	}
	return e
}

// findDeaths reads the targets of dead letters whose backlog has changed, and is not empty. A queue in which dead
// letters end keeps the worst reason that it has had, so that the labels of its series do not change. One that passes
// them on may be the work queue of a retry loop, so only its present messages count.
func (g *gauges) findDeaths(ctx context.Context, s *metadata.State, topics []*metadata.Topic, sizes map[ref]*measure) {
	deaths := map[string]sighting{}
	var unsure []ref
	for _, t := range topics {
		r, last := ref{Topic: t.Name}, g.deaths[t.Name]
		if _, routed := g.routed[t.Name]; !routed && !s.MayGetDeadLetters(t.Name) {
			continue
		}
		deaths[t.Name] = last
		changed := sizes[r] != nil && sizes[r].Backlog > 0 && sizes[r].extent() != last.extent
		if changed && (last.death != deathByFailure || !g.endsDeadLetters(s, t.Name)) {
			unsure = append(unsure, r)
		}
	}
	for r, m := range g.survey.measure(ctx, topics, unsure, question{LocalOnly: true, Deaths: true}).measures {
		if g.endsDeadLetters(s, r.Topic) {
			m.Death = max(m.Death, deaths[r.Topic].death)
		}
		deaths[r.Topic] = sighting{m.Death, sizes[r].extent()}
	}
	g.deaths = deaths
}

func (g *gauges) endsDeadLetters(s *metadata.State, topic string) bool {
	return g.routed[topic] || s.MayGetDeadLetters(topic)
}

// label returns the value of the label kind.
func (g *gauges) label(s *metadata.State, topic string, kind readers.Kind) string {
	if kind == readers.Queue && g.deaths[topic].isFailure(g.endsDeadLetters(s, topic)) {
		return deadLetterQueue
	}
	return string(kind)
}
