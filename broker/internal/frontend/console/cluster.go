package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/admin/overview"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// clusterView is the first page: what there is, how it does, and what to do about it.
type clusterView struct {
	LinkTenants bool
	OfTenant    bool

	api.ClusterStatus
	Findings findings
	Charts   []chart
	Racks    []rack
	Storage  storageView
	Mirrors  []mirrorView
	Command  string
}

// trouble is something wrong, in plain words, and what to do next.
type trouble struct {
	What, Next string
	Where      []string // partitions, if it is about some; a few of them
	More       int      // how many others there are
}

type rack struct {
	Name    string
	Brokers []brokerCard
}

type brokerCard struct {
	api.BrokerStatus
	Self    bool
	Emptied bool // or being emptied
	State   string
	Good    bool
	Gauges  []gauge
}

var brokerStates = map[api.BrokerState]string{
	api.BrokerAlive: "online", api.BrokerFailed: "unreachable", api.BrokerLeft: "stopped",
	api.BrokerDraining: "decommissioning",
	api.BrokerDrained:  "drained, safe to stop",
}

func clusterPage(q *request) (any, string, error) {
	// These ask all brokers.
	var storage storageView
	var mirrors []mirrorView
	var st api.ClusterStatus
	var series []api.Series
	g, ctx := panics.WithContext(q.Context())
	g.Go(func() (err error) {
		st, err = q.broker.Status(ctx)
		return err
	})
	g.Go(func() (err error) {
		series, err = q.broker.History(ctx, api.HistoryRequest{Type: api.ResourceCluster, Points: api.HistoryPoints})
		return err
	})
	g.Go(func() error {
		storage = q.storage(ctx)
		return nil
	})
	g.Go(func() error {
		mirrors = q.mirrors(ctx)
		return nil
	})
	var concerns []overview.Concern
	g.Go(func() error {
		concerns = overview.Concerns(ctx, whole(q.broker))
		return nil
	})
	if err := g.Wait(); err != nil {
		return nil, "", err
	}
	h := history(series)
	v := &clusterView{ClusterStatus: st, Storage: storage, Mirrors: mirrors, Command: command("cluster", "status")}
	v.OfTenant = q.ofTenant()
	v.LinkTenants = q.who != api.Anonymous && tenancy.Of(q.who.Name) == tenancy.Default
	v.Charts = q.trafficCharts(h)
	v.Racks = racksOf(&st, h)
	v.Findings = findingsOf(&st, concerns)
	return v, "", nil
}

// trafficCharts takes the history of the cluster, or of one broker.
func (q *request) trafficCharts(h history) []chart {
	charts := []chart{
		q.chart("Produced", h.sum(api.ProducedBytes, nil), inBytesPerSecond),
		q.chart("Consumed", h.sum(api.ConsumedBytes, nil), inBytesPerSecond),
	}
	if q.ofTenant() { // the others are not recorded by tenant
		return charts
	}
	refusals := q.chart("Refused requests", h.sum(api.Refusals, nil), inCountPerSecond)
	refusals.Alarming = last(h.sum(api.Refusals, nil)) > 0
	return append(charts, q.chart("Produce latency, p99", h.most(api.AppendTime, nil), inMicroseconds), refusals)
}

// cardOf takes the history of the broker.
func cardOf(st *api.ClusterStatus, b api.BrokerStatus, h history) brokerCard {
	card := brokerCard{
		BrokerStatus: b, Self: b.ID == st.Self, State: brokerStates[b.State], Good: b.State == api.BrokerAlive,
		Emptied: b.State == api.BrokerDraining || b.State == api.BrokerDrained, Gauges: gaugesOf(h),
	}
	if card.Good && isSetAside(st, b.ID) {
		card.State, card.Good = "set aside", false
	}
	return card
}

func racksOf(st *api.ClusterStatus, h history) []rack {
	var racks []rack
	for _, b := range st.Brokers {
		i := slices.IndexFunc(racks, func(r rack) bool { return r.Name == b.Rack })
		if i < 0 {
			i = len(racks)
			racks = append(racks, rack{Name: b.Rack})
		}
		racks[i].Brokers = append(racks[i].Brokers, cardOf(st, b, h.ofBroker(b.ID)))
	}
	slices.SortFunc(racks, func(x, y rack) int { return cmp.Compare(x.Name, y.Name) })
	return racks
}

func isSetAside(st *api.ClusterStatus, id api.BrokerID) bool {
	return slices.ContainsFunc(st.Problems, func(p api.PartitionProblem) bool {
		return strings.HasPrefix(p.Problem, fmt.Sprintf("broker %d is set aside", id))
	})
}

// remedies has the advice of 'flotilla cluster status' for an absent broker. That command probes a failed broker to
// tell a frozen process from a dead one. The status alone does not say which it is, so the console names both.
var remedies = map[api.BrokerState]string{
	api.BrokerLeft: "Start it with its data directory.",
	api.BrokerFailed: "Check its host and its network. If it is frozen, resume or restart its process. " +
		"If it is down, start it with its data directory.",
}

// explain puts a cluster's problems into words that say what to do.
func explain(st *api.ClusterStatus) (troubles, notes []trouble) {
	var away []string
	for _, b := range st.Brokers {
		id := fmt.Sprint(b.ID)
		switch b.State {
		case api.BrokerFailed, api.BrokerLeft:
			away = append(away, id)
			troubles = append(troubles, trouble{
				What: fmt.Sprintf("Broker %d is %s.", b.ID, brokerStates[b.State]),
				Next: fmt.Sprintf("%s It catches up automatically. If the machine is lost, its %s will be rebuilt "+
					"after --replace-after, provided that enough brokers remain.",
					remedies[b.State], plural(b.Replicas, "replica")),
			})
		case api.BrokerDraining:
			left := plural(b.Replicas, "replica")
			if b.Replicas == 0 {
				left = "its metadata vote"
			}
			notes = append(notes,
				trouble{What: fmt.Sprintf("Broker %d is being decommissioned: %s to move.",
					b.ID, left), Next: "Do not stop it yet."})
		case api.BrokerDrained:
			notes = append(notes,
				trouble{What: fmt.Sprintf("Broker %d is drained.", b.ID), Next: "Stop it to remove it from the cluster."})
		}
	}
	for _, warning := range st.Warnings {
		notes = append(notes, trouble{What: warningPrefix + warning + "."})
	}
	if len(st.HeldBy) > 0 {
		what := "Upgrade in progress: brokers " + joinIDs(st.HeldBy) + " run an older release."
		if len(st.HeldBy) == 1 {
			what = "Upgrade in progress: broker " + joinIDs(st.HeldBy) + " runs an older release."
		}
		notes = append(notes, trouble{What: what, Next: "New features are enabled once all brokers are upgraded."})
	}
	var found []*trouble
	byText := map[string]*trouble{}
	passing := map[*trouble]bool{}
	for _, p := range st.Problems {
		if slices.ContainsFunc(away, func(id string) bool {
			return strings.HasSuffix(p.Problem, "broker "+id) && strings.Contains(p.Problem, " replicas on ")
		}) {
			continue // it is said of the broker
		}
		t := byText[p.Problem]
		if t == nil {
			t = &trouble{}
			t.What, t.Next, passing[t] = translate(p.Problem, away)
			byText[p.Problem] = t
			found = append(found, t)
		}
		if p.Partition < 0 {
			continue
		}
		if len(t.Where) < 5 {
			t.Where = append(t.Where, placeOf(p.Topic, p.Partition))
		} else {
			t.More++
		}
	}
	for _, t := range found {
		if passing[t] {
			notes = append(notes, *t)
		} else {
			troubles = append(troubles, *t)
		}
	}
	return troubles, notes
}

const (
	checkDisk    = "Check that broker's disk and its kernel log. The broker returns by itself when the disk recovers."
	checkNetwork = "Check the network and the firewalls between the peer addresses of the brokers."
)

// advice says what to do about the problems that a cluster's status names, by words in them.
var advice = []struct {
	words, what, next string
	passing           bool
}{
	{words: "it has recovered, and returns", next: "No action needed: this resolves automatically.", passing: true},
	{words: "has not finished a sync", next: checkDisk},
	{words: "is slow: a sync takes", next: checkDisk},
	{words: "cannot reach each other", next: checkNetwork},
	{words: "loses packets or is too slow", next: checkNetwork},
	{words: "cannot reach a majority", next: "Open the console on another broker. " + checkNetwork},
	{words: "broker.set.aside", next: "Unset that setting to bring the broker back."},
	{words: "metadata group has no leader",
		next: "Start the offline brokers: a majority of the metadata voters is required. Producing and consuming " +
			"continue."},
	{words: "metadata group is not complete", next: "No action needed: this resolves automatically.", passing: true},
	{words: "is not ready yet", next: "If this persists, check that broker's log.", passing: true},
	{words: "moving: ", next: "No action needed: this resolves automatically.", passing: true},
	{words: "to be reassigned", next: "No action needed: the reassignment is queued.", passing: true},
	{words: "quarantined",
		next: "The replica is rebuilt automatically. Check that broker's disk: it returned corrupt data."},
	{words: "lost with the disk", next: "No action needed: the replica is rebuilt automatically.", passing: true},
	{words: "disk is full",
		next: "Free space on that broker: shorten the retention of large topics, or delete what is not needed."},
	{words: "no quorum", next: "Bring back a broker that has one of the other replicas."},
	{words: "no other broker", next: "Add a broker."},
	{words: "file descriptors", next: "Raise the limit of open files and restart the broker."},
}

func translate(problem string, away []string) (what, next string, passing bool) {
	if problem == "no leader" {
		next = "If this persists for more than a few seconds, a majority of the replicas is offline."
		if len(away) > 0 {
			next = "A majority of their replicas is required: start broker " + strings.Join(away, " or ") + "."
		}
		return "Partitions without a leader: they can be neither written nor read.", next, false
	}
	for _, a := range advice {
		if strings.Contains(problem, a.words) {
			return sentence(problem), a.next, a.passing
		}
	}
	return sentence(problem), "Check that broker's log for details.", false
}

func sentence(s string) string {
	if s == "" {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:] + "."
}
