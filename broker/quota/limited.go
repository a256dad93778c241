package quota

import (
	"context"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/record"
)

const (
	// busyWaitMax is the longest wait for request_percentage at once, as in Kafka: group members must be able to send
	// heartbeats.
	busyWaitMax = time.Second
	// unseen is what each piece of work counts for besides the time that it takes: about as much goes to the network
	// and to the scheduler.
	unseen = 10 * time.Microsecond
)

// Quotas counts what callers use.
type Quotas struct {
	rules    func() *Rules
	buckets  *buckets
	exceeded func(limit string)
}

// New makes a Quotas. rules gives the quotas in force; it is asked at each call and must be quick. exceeded is told of
// each use that is more than a quota allows.
func New(rules func() *Rules, exceeded func(limit string)) *Quotas {
	return &Quotas{rules: rules, buckets: newBuckets(), exceeded: exceeded}
}

// Limit counts what callers use of a broker.
func (q *Quotas) Limit(access api.Access) api.Access {
	return func(c api.Caller) api.Broker {
		if c.Principal == (api.Principal{}) { // not logged in yet: it could use up what others may use, by their client ID
			return access(c)
		}
		return &limited{Broker: access(c), q: q, user: c.Principal.Name, client: c.ClientID}
	}
}

// limited is a broker that counts the bytes and the changes of one caller. Its other methods use nothing but time,
// which front ends count with Busy. Without a quota for the caller, counting costs a look into a map, and neither a
// lock nor an allocation.
type limited struct {
	api.Broker
	q            *Quotas
	user, client string
}

// use counts n as used.
func (l *limited) use(limit string, n float64) {
	if s, ok := l.q.rules().of(limit, l.user, l.client); ok {
		l.q.spend(s, n)
	}
}

func (q *Quotas) spend(s share, n float64) {
	b, now := q.buckets.of(s), q.buckets.now()
	b.spend(now, s.cost(n), false)
	if n > 0 && b.debt(now) > 0 {
		q.exceeded(s.limit)
	}
}

func (l *limited) debt(limit string) time.Duration {
	s, ok := l.q.rules().of(limit, l.user, l.client)
	if !ok {
		return 0
	}
	return l.q.buckets.of(s).debt(l.q.buckets.now())
}

// Throttled implements api.Quotas.
func (l *limited) Throttled(u api.Usage) time.Duration {
	d := min(l.debt(api.RequestTime), busyWaitMax)
	switch u {
	case api.UsesProduce:
		d = max(d, l.debt(api.ProduceRate))
	case api.UsesFetch:
		d = max(d, l.debt(api.FetchRate))
	case api.UsesMutations:
		d = max(d, l.debt(api.MutationRate))
	}
	return d
}

// Busy implements api.Quotas.
func (l *limited) Busy() (done func()) {
	s, ok := l.q.rules().of(api.RequestTime, l.user, l.client)
	if !ok {
		return l.Broker.Busy()
	}
	began := time.Now()
	return func() { l.q.worked(s, time.Since(began)) }
}

func (q *Quotas) worked(s share, took time.Duration) { q.spend(s, 100*(took+unseen).Seconds()) }

// Metadata of a cluster with many topics are the most work among the answers from memory.
func (l *limited) Metadata(topics []string) api.Metadata {
	defer l.Busy()()
	return l.Broker.Metadata(topics)
}

func (l *limited) Append(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	l.use(api.ProduceRate, float64(len(req.Batch)))
	return l.Broker.Append(ctx, req)
}

func (l *limited) AppendAsync(ctx context.Context, req api.AppendRequest, done func(api.AppendResult, error)) {
	l.use(api.ProduceRate, float64(len(req.Batch)))
	l.Broker.AppendAsync(ctx, req, done)
}

// now refuses a call that comes too early. It is for calls that front ends do not delay.
func (l *limited) now(u api.Usage) error {
	if d := l.Throttled(u); d > 0 {
		return api.Errorf(api.CodeThrottled, "quota exceeded: try again in %s",
			d.Round(time.Millisecond))
	}
	return nil
}

func (l *limited) AppendAnywhere(ctx context.Context, req api.AppendRequest) (api.AppendResult, error) {
	if err := l.now(api.UsesProduce); err != nil {
		return api.AppendResult{}, err
	}
	l.use(api.ProduceRate, float64(len(req.Batch)))
	return l.Broker.AppendAnywhere(ctx, req)
}

func (l *limited) FetchAnywhere(ctx context.Context, req api.FetchAnywhereRequest) (api.FetchResult, error) {
	if err := l.now(api.UsesFetch); err != nil {
		return api.FetchResult{}, err
	}
	r, err := l.Broker.FetchAnywhere(ctx, req)
	l.use(api.FetchRate, float64(sizeOf(r.Batches)))
	return r, err
}

func sizeOf(batches [][]byte) (n int) {
	for _, b := range batches {
		n += len(b)
	}
	return n
}

func (l *limited) Fetch(ctx context.Context, req api.FetchRequest) ([]api.FetchResult, error) {
	rules := l.q.rules()
	bytes, hasBytes := rules.of(api.FetchRate, l.user, l.client)
	busy, hasTime := rules.of(api.RequestTime, l.user, l.client)
	if hasBytes {
		// No more at once than may be used after a pause: nobody has to wait for too long afterwards.
		req.MaxBytes = int(min(float64(req.MaxBytes), max(bytes.rate*saved.Seconds(), 1)))
		req.MinBytes = min(req.MinBytes, req.MaxBytes)
	}
	if hasTime && req.Waited == nil {
		req.Waited = new(time.Duration)
	}
	var began time.Time
	if hasTime { // earlier by what Waited has already
		began = time.Now().Add(-*req.Waited)
	}
	results, err := l.Broker.Fetch(ctx, req)
	if hasTime {
		l.q.worked(busy, time.Since(began)-*req.Waited)
	}
	if hasBytes {
		n := 0
		for i := range results {
			n += sizeOf(results[i].Batches)
		}
		l.q.spend(bytes, float64(n))
	}
	return results, err
}

func (l *limited) SendMessages(ctx context.Context, queue string, messages []api.Message) ([]api.SentMessage, error) {
	n := 0
	for i := range messages {
		n += bytesOf(messages[i].Key, messages[i].Value, messages[i].Headers)
	}
	l.use(api.ProduceRate, float64(n))
	return l.Broker.SendMessages(ctx, queue, messages)
}

func (l *limited) ReceiveMessages(ctx context.Context, req api.ReceiveRequest) ([]api.Delivery, error) {
	return l.given(l.Broker.ReceiveMessages(ctx, req))
}

func (l *limited) ReceiveShared(ctx context.Context, req api.SharedRequest) (api.SharedMessages, error) {
	out, err := l.Broker.ReceiveShared(ctx, req)
	for i := range out.Partitions {
		_, _ = l.given(out.Partitions[i].Messages, nil)
	}
	return out, err
}

func (l *limited) BrowseMessages(ctx context.Context, req api.BrowseRequest) ([]api.Delivery, error) {
	return l.given(l.Broker.BrowseMessages(ctx, req))
}

func bytesOf(key, value []byte, headers []record.HeaderField) int {
	n := len(key) + len(value)
	for _, h := range headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// given counts messages that the caller gets.
func (l *limited) given(list []api.Delivery, err error) ([]api.Delivery, error) {
	n := 0
	for i := range list {
		n += bytesOf(list[i].Key, list[i].Value, list[i].Headers)
	}
	l.use(api.FetchRate, float64(n))
	return list, err
}

// mutate lets a caller create or delete n partitions, unless he has done too much of that already (KIP-599). What was
// not done does not count. What may have been done does: a caller could choose not to wait for the outcome.
func (l *limited) mutate(n int, f func() error) error {
	s, ok := l.q.rules().of(api.MutationRate, l.user, l.client)
	if !ok {
		return f()
	}
	b, cost := l.q.buckets.of(s), s.cost(float64(n))
	if now := l.q.buckets.now(); !b.spend(now, cost, true) {
		l.q.exceeded(s.limit)
		return api.Errorf(api.CodeThrottled,
			"partition mutations exceed the quota %s of %v per second: try again in %s",
			s.limit, s.rate, b.debt(now).Round(time.Millisecond))
	}
	err := f()
	if err != nil && api.CodeOf(err) != api.CodeRequestTimedOut {
		b.spend(l.q.buckets.now(), -cost, false)
	}
	return err
}

func (l *limited) CreateTopic(ctx context.Context, req api.CreateTopicRequest) (d api.TopicDescription, err error) {
	if req.ValidateOnly {
		return l.Broker.CreateTopic(ctx, req)
	}
	n := max(1, int(req.Partitions), len(req.Assignment))
	err = l.mutate(n, func() (err error) {
		d, err = l.Broker.CreateTopic(ctx, req)
		return err
	})
	if more := len(d.Partitions) - n; err == nil && more > 0 { // as many as the cluster's default
		l.use(api.MutationRate, float64(more))
	}
	return d, err
}

func (l *limited) CreatePartitions(
	ctx context.Context, req api.CreatePartitionsRequest,
) (d api.TopicDescription, err error) {
	if req.ValidateOnly {
		return l.Broker.CreatePartitions(ctx, req)
	}
	err = l.mutate(max(1, int(req.Total)-l.partitions(req.Name)), func() (err error) {
		d, err = l.Broker.CreatePartitions(ctx, req)
		return err
	})
	return d, err
}

func (l *limited) DeleteTopic(ctx context.Context, req api.DeleteTopicRequest) error {
	return l.mutate(max(1, l.partitions(req.Name)), func() error { return l.Broker.DeleteTopic(ctx, req) })
}

func (l *limited) partitions(topic string) (n int) {
	for _, t := range l.Broker.Metadata([]string{topic}).Topics {
		n += len(t.Partitions)
	}
	return n
}
