package pulsarhttp

import (
	"cmp"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

func listSubscriptions(q *request, t *admin.Topic) (any, error) {
	all, err := q.describe(t)
	names := []string{}
	for _, part := range all {
		for _, s := range part.Subscriptions {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func subscriptionProperties(q *request, t *admin.Topic) (any, error) {
	all, err := q.describe(t)
	s, missing := q.subscription(all...)
	return orEmpty(s.Properties), cmp.Or(err, missing)
}

// subscriptionName decodes the name a second time, as Pulsar does, because Java's admin client encodes it twice.
func (q *request) subscriptionName() string {
	once := q.PathValue("subscription")
	if twice, err := url.QueryUnescape(once); err == nil {
		return twice
	}
	return once
}

// subscription finds the subscription that the path names.
func (q *request) subscription(parts ...pulsar.Stats) (pulsar.SubscriptionStats, error) {
	for _, part := range parts {
		for _, s := range part.Subscriptions {
			if s.Name == q.subscriptionName() {
				return s, nil
			}
		}
	}
	return pulsar.SubscriptionStats{}, refuse(http.StatusNotFound, "the subscription does not exist")
}

// alter returns a handler that changes a subscription. parse, which may be nil, completes the request.
func alter(action pulsar.Action, parse func(*request, *pulsar.AlterRequest) error) handler {
	return func(q *request) (any, error) {
		req := pulsar.AlterRequest{Ref: pulsar.Ref{Subscription: q.subscriptionName()}, Action: action,
			To: pulsar.Position{Entry: pulsar.Latest}, Force: q.flag("force")}
		if parse != nil {
			if err := parse(q, &req); err != nil {
				return nil, err
			}
		}
		t, err := q.topic(action == pulsar.Create)
		if admin.Missing(err) && action == pulsar.Create {
			return nil, refuse(http.StatusPreconditionFailed, "%v, and it cannot be created automatically", err)
		} else if err != nil {
			return nil, err
		}
		byID := !req.To.ByTime && req.To.Entry != pulsar.Earliest && req.To.Entry != pulsar.Latest
		if t.Partitioned() && (byID || action == pulsar.Skip) {
			return nil, errPartitioned
		}
		if req.Ledger != 0 && req.Ledger != t.Ledger { // an ID from another topic skips no message of this one
			req.To = pulsar.Position{Entry: pulsar.Earliest}
		}
		req.Ledger = t.Ledger
		return nil, q.alterAll(t, req)
	}
}

// alterAll reports a missing or existing subscription only if all partitions do, so a repeated request can complete.
func (q *request) alterAll(t *admin.Topic, req pulsar.AlterRequest) (err error) {
	changed := false
	for _, part := range t.Parts() {
		req.TopicPartition = part.TopicPartition
		if err = pulsar.Alter(q.ctx, q.broker, req); err == nil {
			changed = true
		} else if code := api.CodeOf(err); code != pulsar.CodeExists && code != pulsar.CodeNotFound {
			return err
		}
	}
	if changed {
		return nil
	}
	return err
}

func toMessage(q *request, req *pulsar.AlterRequest) error {
	id := struct {
		LedgerID   *int64
		EntryID    int64
		BatchIndex int32
		Excluded   bool
		Properties map[string]string
	}{BatchIndex: -1}
	if err := q.decode(&id); err != nil {
		return err
	}
	if req.Properties = id.Properties; id.LedgerID == nil && req.Action == pulsar.Create {
		return nil
	} else if id.LedgerID == nil {
		return refuse(http.StatusBadRequest, "the request needs a message ID with ledgerId and entryId")
	}
	switch {
	case *id.LedgerID <= 0:
		req.To.Entry = pulsar.Earliest
		return nil
	case *id.LedgerID == math.MaxInt64:
		return nil
	}
	if req.Action == pulsar.Create { // a new subscription begins with a whole batch
		id.BatchIndex = -1
	}
	req.Ledger = pulsar.Ledger(*id.LedgerID)
	req.To = pulsar.Position{Entry: req.Ledger.EntryID(*id.LedgerID, id.EntryID), Index: int(max(id.BatchIndex, 0))}
	if id.Excluded && id.BatchIndex >= 0 {
		req.To.Index++
	} else if id.Excluded && req.To.Entry != pulsar.Latest {
		req.To.Entry++
	}
	return nil
}

func toTime(q *request, req *pulsar.AlterRequest) error {
	ms, err := q.number("timestamp")
	req.To = pulsar.Position{ByTime: true, TimeMs: ms}
	return err
}

func toAge(q *request, req *pulsar.AlterRequest) error {
	seconds, err := q.number("seconds")
	req.To = pulsar.Position{ByTime: true, TimeMs: max(q.host.Believed().UnixMilli()-1000*min(seconds, math.MaxInt32), 0)}
	return err
}

func byCount(q *request, req *pulsar.AlterRequest) (err error) {
	req.Count, err = q.number("count")
	return err
}

func withProperties(q *request, req *pulsar.AlterRequest) error { return q.decode(&req.Properties) }
