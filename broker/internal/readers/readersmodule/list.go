package readersmodule

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/replicas"
	"github.com/flotilla-log/flotilla/broker/route"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Service implements readers.Operations and readers.Tracer.
type Service struct {
	host    *module.Host
	route   *route.Router
	survey  *survey
	sources []module.ReaderSource
	tracing chan struct{} // has an element for each trace that runs

	concerns recentConcerns
}

// identity is equal for the entries of several sources that describe one reader.
type identity struct {
	family readers.Kind
	name   string
}

// joined is what some sources know together.
type joined struct {
	readers.List
	owners map[identity]module.ReaderSource // the first source that has listed each reader
}

// ListReaders implements readers.Operations.
func (m *Service) ListReaders(ctx context.Context, req readers.ListRequest) (readers.List, error) {
	t, err := m.findTopic(ctx, req.Topic)
	if err != nil || t.Internal {
		return readers.List{}, err
	}
	list := m.ask(ctx, m.sources, module.ReaderQuery{Topic: t, Name: req.Name}).List
	m.fillAges(ctx, t, list.Readers)
	slices.SortFunc(list.Readers, func(a, b readers.Reader) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return list, nil
}

func (m *Service) findTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if err := m.checkLevel(ctx); err != nil {
		return nil, err
	}
	return m.route.FindTopic(ctx, name)
}

// checkLevel first tries to bring the metadata up to date, because it has subscriptions and their pauses.
func (m *Service) checkLevel(ctx context.Context) error {
	m.route.Sync(ctx)
	level, err := m.route.Level(feature.Readers, api.CodeLeaderNotAvailable)
	if err != nil {
		return err
	}
	if level < feature.Readers {
		return api.Errorf(api.CodePolicyViolation,
			"the list of readers needs feature level %d and the cluster has %d: upgrade all brokers first",
			feature.Readers, level)
	}
	return nil
}

// sourcesOf returns the sources that may list a reader of a kind's family.
func (m *Service) sourcesOf(kind readers.Kind) []module.ReaderSource {
	return slices.DeleteFunc(slices.Clone(m.sources), func(s module.ReaderSource) bool {
		return !hasFamily(s.ReaderKinds(), kind)
	})
}

func hasFamily(kinds []readers.Kind, of readers.Kind) bool {
	return slices.ContainsFunc(kinds, func(k readers.Kind) bool { return k.Family() == of.Family() })
}

// ask asks all sources at once, so that one that does not answer delays the list by one call timeout at most.
func (m *Service) ask(ctx context.Context, sources []module.ReaderSource, q module.ReaderQuery) joined {
	ctx, cancel := context.WithTimeout(ctx, m.route.CallTimeout)
	defer cancel()
	lists := make([]readers.List, len(sources))
	var wg panics.WaitGroup
	for i, s := range sources {
		wg.Go(func() {
			list, err := s.Readers(ctx, q)
			if err != nil {
				list = readers.List{Unavailable: []readers.Unavailable{
					{Kinds: s.ReaderKinds(), Err: m.route.CallError(err, nil)}}}
			}
			lists[i] = list
		})
	}
	wg.Wait()
	all := join(sources, lists)
	m.fillStops(q.Topic, all.Readers)
	return all
}

func join(sources []module.ReaderSource, lists []readers.List) joined {
	out, at := joined{owners: map[identity]module.ReaderSource{}}, map[identity]int{}
	for i, list := range lists {
		out.Omitted += list.Omitted
		out.Unavailable = append(out.Unavailable, list.Unavailable...)
		for _, r := range list.Readers {
			id := identity{r.Kind.Family(), r.Name}
			if first, known := at[id]; known {
				complete(&out.Readers[first], &r)
				continue
			}
			at[id], out.owners[id] = len(out.Readers), sources[i]
			out.Readers = append(out.Readers, r)
		}
	}
	return out
}

// complete adds what a later source knows of a reader: its clients, and a more exact kind or protocol.
func complete(r, more *readers.Reader) {
	if r.Kind == r.Kind.Family() {
		r.Kind = more.Kind
	}
	if r.Protocol == readers.AnyProtocol {
		r.Protocol = more.Protocol
	}
	if more.Clients != readers.Unknown {
		r.Clients = max(r.Clients, 0) + more.Clients
	}
}

// fillAges finds the ages that sources have left open. An age stays unknown if a leader does not answer.
func (m *Service) fillAges(ctx context.Context, t *metadata.Topic, list []readers.Reader) {
	asked, of := map[api.BrokerID][]replicas.AgeAsked{}, map[api.BrokerID][]*readers.Reader{}
	for i := range list {
		r := &list[i]
		if r.Backlog == 0 {
			r.AgeMs = 0
		}
		if r.AgeMs != readers.Unknown || r.Backlog == readers.Unknown {
			continue
		}
		for partition, offset := range r.Positions {
			if int(partition) >= len(t.Partitions) { // it was added meanwhile
				continue
			}
			p := t.Partitions[partition]
			leader := m.route.Leader(p)
			asked[leader] = append(asked[leader], replicas.AgeAsked{Group: p.Group, Offset: offset})
			of[leader] = append(of[leader], r)
			r.AgeMs = 0
		}
	}
	ctx, cancel := context.WithTimeout(ctx, m.route.CallTimeout)
	defer cancel()
	for leader, question := range asked {
		ages, err := replicas.AgesMethod.Call(ctx, m.route.Peers, metadata.ServerAddress(leader), question)
		for i, r := range of[leader] {
			if err != nil || i >= len(ages) || ages[i] < 0 {
				r.AgeMs = readers.Unknown
			} else {
				r.AgeMs = older(r.AgeMs, ages[i].Milliseconds())
			}
		}
	}
}

// older returns the larger of two ages, which is unknown if either is.
func older(a, b int64) int64 {
	if a < 0 || b < 0 {
		return readers.Unknown
	}
	return max(a, b)
}
