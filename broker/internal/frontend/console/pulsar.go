package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/readers"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/rate"
)

const (
	// The list of Pulsar topics asks at most pulsarPartitionsMax partitions, and waits pulsarWait for them.
	pulsarPartitionsMax = 1000
	pulsarWait          = 3 * time.Second
	// pulsarSubscriptionsShown is for each topic of the list, and pulsarConsumersShown for each subscription of a topic.
	pulsarSubscriptionsShown = 10
	pulsarConsumersShown     = 20
)

// pulsarView is the list of topics, or with Topic one of them.
type pulsarView struct {
	Pager
	Namespace string // TENANT/NAMESPACE that the list is limited to, or empty
	Rows      []pulsarTopicRow
	Topic     *pulsarTopicRow
	Policies  table
	Command   string
}

type pulsarTopicRow struct {
	Topic      string // as the other protocols name it
	Name       string // as Pulsar names it
	Namespace  string
	Partitions int
	Managed    bool
	// Missing says why the subscriptions are not shown. More counts those beyond Subscriptions.
	Missing       string
	Subscriptions []pulsarSubscriptionRow
	More          int
}

type pulsarSubscriptionRow struct {
	pulsar.Overview
	Link                    string // empty for a subscription that is not durable
	Delivered, Acknowledged string
	Shown                   []pulsarConsumerRow
}

type pulsarConsumerRow struct {
	pulsar.ConsumerOverview
	Delivered string
}

// pulsarRate formats messages per second.
func pulsarRate(r rate.Reading) string {
	if r.PerSecond > 0 && r.PerSecond < 9.95 {
		return fmt.Sprintf("%.1f/s", r.PerSecond)
	}
	return countOf(int64(r.PerSecond+0.5)) + "/s"
}

// pulsarTopicOf returns false for a topic that Pulsar's clients cannot name.
func (q *request) pulsarTopicOf(all catalog.Catalog, topic string, partitions int32) (pulsarTopicRow, bool) {
	n, ok := admin.NameFor(topic)
	return pulsarTopicRow{Topic: topic, Name: n.String(), Namespace: n.Tenant + "/" + n.Namespace,
		Partitions: int(partitions), Managed: admin.Managed(all, q.storedName(topic))}, ok
}

// storedName adds the prefix of the caller's tenant to a name.
func (q *request) storedName(name string) string { return tenancy.Of(q.who.Name).Qualify(name) }

func (t *pulsarTopicRow) show(list []pulsar.Overview) {
	for _, s := range list {
		row := pulsarSubscriptionRow{Overview: s, Delivered: pulsarRate(s.Rates.Deliveries()),
			Acknowledged: pulsarRate(s.Rates.Of(rate.Acknowledged))}
		if s.Durable {
			row.Link = link("/reader", "topic", t.Topic, "kind", string(readers.PulsarSubscription), "name", s.Name)
		}
		for _, c := range s.Consumers[:min(len(s.Consumers), pulsarConsumersShown)] {
			row.Shown = append(row.Shown, pulsarConsumerRow{c, pulsarRate(c.Rates.Deliveries())})
		}
		t.Subscriptions = append(t.Subscriptions, row)
	}
}

func pulsarPage(q *request) (any, string, error) {
	if topic := q.topicParam("topic"); topic != "" {
		return pulsarTopicPage(q, topic)
	}
	topics, err := q.broker.ListTopics(q.Context(), false)
	if err != nil {
		return nil, "", err
	}
	v := &pulsarView{Namespace: q.FormValue("namespace"), Command: command("topic", "pulsar-subscriptions", "TOPIC")}
	all := q.catalog()
	var managed, others []pulsarTopicRow
	for _, t := range topics {
		row, ok := q.pulsarTopicOf(all, t.Name, t.Partitions)
		switch {
		case !ok, v.Namespace != "" && row.Namespace != v.Namespace:
		case row.Managed:
			managed = append(managed, row)
		default:
			others = append(others, row)
		}
	}
	for _, rows := range [][]pulsarTopicRow{managed, others} {
		slices.SortFunc(rows, func(a, b pulsarTopicRow) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
		})
	}
	v.Rows, v.Pager = choose(q, slices.Concat(managed, others), func(t pulsarTopicRow) string { return t.Name })
	q.addPulsarSubscriptions(v.Rows)
	slices.SortStableFunc(v.Rows, func(a, b pulsarTopicRow) int { // those without subscriptions end the page
		return min(len(b.Subscriptions), 1) - min(len(a.Subscriptions), 1)
	})
	return v, "", nil
}

func (q *request) addPulsarSubscriptions(rows []pulsarTopicRow) {
	left := pulsarPartitionsMax
	for i := range rows {
		if rows[i].Partitions > left {
			rows[i].Missing = "Open the topic to see its subscriptions."
			continue
		}
		left -= rows[i].Partitions
	}
	ctx, cancel := context.WithTimeout(q.Context(), pulsarWait)
	defer cancel()
	eachOf(ctx, len(rows), func(ctx context.Context, i int) {
		t := &rows[i]
		if t.Missing != "" {
			return
		}
		list, err := pulsar.Subscriptions(ctx, q.broker.(api.Broker), t.Topic, t.Partitions)
		if err != nil {
			t.Missing = "Unavailable: " + err.Error()
		}
		t.show(list[:min(len(list), pulsarSubscriptionsShown)])
		t.More = len(list) - len(t.Subscriptions)
	})
}

func pulsarTopicPage(q *request, topic string) (any, string, error) {
	partitions, err := q.partitionsOf(topic)
	if err != nil {
		return nil, topic, err
	}
	all := q.catalog()
	t, ok := q.pulsarTopicOf(all, topic, partitions)
	if !ok {
		return nil, topic, api.Errorf(api.CodeInvalidTopic, "Pulsar's clients have no name for the topic %q", topic)
	}
	b := q.broker.(api.Broker)
	list, err := pulsar.Subscriptions(q.Context(), b, topic, t.Partitions)
	if err != nil {
		return nil, t.Name, err
	}
	v := &pulsarView{Topic: &t, Command: command("topic", "pulsar-subscriptions", topic)}
	list, v.Pager = choose(q, list, func(s pulsar.Overview) string { return s.Name })
	t.show(list)
	if b.AuthorizedOperations(api.ResourceTopic, topic)&(1<<api.OpDescribeConfigs) == 0 {
		return v, t.Name, nil
	}
	own, inForce, err := admin.PoliciesOf(all, q.storedName(topic))
	v.Policies.Heads = []string{"Policy", "Value", "Set on"}
	for _, p := range pulsarPolicies {
		if value := p.value(&own); value != "" {
			v.Policies.row(p.title, value, "the topic")
		} else if value := p.value(&inForce); value != "" {
			v.Policies.row(p.title, value, "the namespace")
		}
	}
	return v, t.Name, err
}

// pulsarPolicies are the policies that have an effect. value returns "" for one that is not set.
var pulsarPolicies = []struct {
	title string
	value func(*admin.Policies) string
}{
	{"Retention", func(p *admin.Policies) string { return policyText(p.Retention, pulsarRetention) }},
	{"Message TTL", func(p *admin.Policies) string { return policyText(p.TTLSeconds, periodIn(time.Second)) }},
	{"Subscription expiry",
		func(p *admin.Policies) string { return policyText(p.SubscriptionExpiryMinutes, periodIn(time.Minute)) }},
	{"Backlog quota by size", func(p *admin.Policies) string { return backlogQuota(p, admin.QuotaBySize) }},
	{"Backlog quota by age", func(p *admin.Policies) string { return backlogQuota(p, admin.QuotaByAge) }},
	{"Compaction threshold", func(p *admin.Policies) string { return policyText(p.CompactionBytes, bytesOf) }},
	{"Deduplication", func(p *admin.Policies) string { return policyText(p.Deduplicate, policySwitch) }},
	{"Schema compatibility",
		func(p *admin.Policies) string { return policyText(p.Compatibility, func(s string) string { return s }) }},
	{"Schema required", func(p *admin.Policies) string { return policyText(p.SchemaRequired, policySwitch) }},
	{"Automatic schema updates", func(p *admin.Policies) string { return policyText(p.SchemaAutoUpdate, policySwitch) }},
}

func policyText[T any](value *T, format func(T) string) string {
	if value == nil {
		return ""
	}
	return format(*value)
}

func policySwitch(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// periodIn formats a number of some unit. Pulsar takes 0 for no limit.
func periodIn(unit time.Duration) func(int32) string {
	const most = 100 * 365 * 24 * time.Hour // so that the duration does not overflow
	return func(n int32) string {
		if n <= 0 || time.Duration(n) > most/unit {
			return "no limit"
		}
		return durationOf(time.Duration(n) * unit)
	}
}

func pulsarRetention(r admin.Retention) string {
	if r.Minutes == 0 {
		return "none after acknowledgement"
	}
	size := "no limit"
	if r.MB >= 0 {
		size = countOf(r.MB) + " MiB"
	}
	return "time: " + periodIn(time.Minute)(r.Minutes) + "; size: " + size
}

func backlogQuota(p *admin.Policies, kind string) string {
	quota, set := p.Quotas[kind]
	switch {
	case !set:
		return ""
	case kind == admin.QuotaByAge:
		return periodIn(time.Second)(quota.Seconds) + ", " + string(quota.Action)
	case quota.Bytes < 0:
		return "no limit"
	}
	return bytesOf(quota.Bytes) + ", " + string(quota.Action)
}
