package pubsub

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/ops/listing"
	"github.com/flotilla-log/flotilla/broker/internal/server"
	"github.com/flotilla-log/flotilla/broker/wake"
	"github.com/flotilla-log/flotilla/proto/record"
)

// The notes of push subscriptions. Whoever sets the first one has brokers open connections, so AlterGroup asks for
// more than for other settings of a group.
const (
	pushNote     = api.PushEndpoint
	pushNameNote = api.PubSubPrefix + "push.subscription" // its name as the client has it, which endpoints are told
	pushRawNote  = api.PubSubPrefix + "push.unwrapped"    // rawData or rawMetadata; empty: messages are wrapped in JSON
)

const (
	rawData, rawMetadata = "data", "metadata"

	// pushVersion is the only form of messages that there is.
	pushVersionKey, pushVersion = "x-goog-version", "v1"
	// pushesMax is how many messages of a subscription one broker has under way.
	pushesMax = 100
	// pushWait is how long one receive waits. A change of the subscription cancels it.
	pushWait = time.Hour
	// pushGrace is how long a stopping broker waits for the answers to its pushes.
	pushGrace = 2 * time.Second
	// Failures make a broker wait before it goes on with a subscription, twice as long each time.
	pushPauseMin, pushPauseMax = 100 * time.Millisecond, time.Minute
)

func pushSettings(name string, c *pb.PushConfig, set map[string]string) error {
	if c.GetPushEndpoint() == "" {
		return nil
	}
	u, err := url.Parse(c.GetPushEndpoint())
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return invalid("Invalid push endpoint given (endpoint=%s): it must be a URL with http or https.",
			clip(c.GetPushEndpoint()))
	}
	if c.GetAuthenticationMethod() != nil {
		return notServed("push_config.oidc_token")
	}
	for key, value := range c.GetAttributes() {
		if key != pushVersionKey || value != pushVersion {
			return invalid("Invalid push attribute given (%s=%s): there is only %s=%s.", clip(key), clip(value), pushVersionKey,
				pushVersion)
		}
	}
	set[pushNote], set[pushNameNote] = c.GetPushEndpoint(), name
	if raw := c.GetNoWrapper(); raw.GetWriteMetadata() {
		set[pushRawNote] = rawMetadata
	} else if raw != nil {
		set[pushRawNote] = rawData
	}
	return nil
}

// toPushConfig is the inverse of pushSettings.
func toPushConfig(set map[string]string) *pb.PushConfig {
	c := &pb.PushConfig{PushEndpoint: set[pushNote]}
	if c.PushEndpoint == "" {
		return c
	}
	c.Attributes = map[string]string{pushVersionKey: pushVersion}
	if raw := set[pushRawNote]; raw != "" {
		c.Wrapper = &pb.PushConfig_NoWrapper_{NoWrapper: &pb.PushConfig_NoWrapper{WriteMetadata: raw == rawMetadata}}
	}
	return c
}

// pusher sends messages to the endpoints that subscriptions name. Each broker with this front end does so for all of
// them. They need not know of one another, as a message is given to one taker at a time.
type pusher struct {
	broker     api.Broker
	client     http.Client
	logger     hclog.Logger
	failedAcks rate.Sometimes // limits warnings
	panics     *panics.Reporter
	memory     *server.Budget // of the messages that are under way
	spare      *server.Budget // for one message of each subscription, if memory is full
	// deliveries bounds the messages that are being read, and socketBytes the buffer of a connection. Both are zero
	// without a memory limit.
	deliveries  *server.Deliveries
	socketBytes int
	// waiting is the memory of the subscriptions that have a goroutine. The others are polled: see pushpoll.go.
	waiting *server.Budget
	polled  polled
	all     sync.WaitGroup // the goroutines of subscriptions, pollers and pushes

	stopping <-chan struct{} // is closed when the broker stops
}

func newPusher(b api.Broker, logger hclog.Logger) *pusher {
	p := &pusher{broker: b, logger: logger, spare: server.NewBudget(1), failedAcks: rate.Sometimes{Interval: time.Minute}}
	p.client = http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: pushesMax,
			IdleConnTimeout: time.Minute, TLSHandshakeTimeout: 10 * time.Second, DialContext: p.dial, ForceAttemptHTTP2: true},
		// Another place is not what the subscription names, so the message counts as not taken.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return p
}

// running is a subscription that is served, or paused.
type running struct {
	paused string // see api.SubscriptionDescription.PushPaused
	topic  string
	set    map[string]string
	stop   context.CancelFunc
}

// run serves all push subscriptions that there are, until ctx ends.
func (p *pusher) run(ctx context.Context) {
	p.stopping = ctx.Done()
	defer p.client.CloseIdleConnections()
	defer p.all.Wait()
	now, changes := map[string]running{}, listing.FollowPushes(p.broker)
	for ctx.Err() == nil {
		changed := p.broker.MetadataChanged()
		list, err := changes(ctx)
		if err != nil {
			server.Pause(ctx, time.Second)
			continue
		}
		for _, d := range list {
			old, ok := now[d.Name]
			if d.Settings[pushNote] == "" || d.Settings[detachedNote] != "" || d.Topic == "" {
				if ok {
					old.stop()
					delete(now, d.Name)
				}
				continue
			}
			d.Settings = maps.Clone(d.Settings)
			delete(d.Settings, catalog.LastActive) // a change of it must not interrupt pushes
			if ok && old.paused == d.PushPaused && old.topic == d.Topic && maps.Equal(old.set, d.Settings) {
				continue
			}
			if ok {
				old.stop()
			}
			own, stop := context.WithCancel(ctx)
			now[d.Name] = running{d.PushPaused, d.Topic, d.Settings, stop}
			if d.PushPaused != "" {
				p.logger.Warn("push subscription paused", "subscription", d.Name, "reason", d.PushPaused)
				continue
			}
			if old.paused != "" {
				p.logger.Info("push subscription resumed", "subscription", d.Name)
			}
			s := &pushed{pusher: p, source: sourceOf(&d), set: d.Settings, slots: make(chan struct{}, pushesMax)}
			if name, err := parseName(d.Settings[pushNameNote], kindSubscription); err == nil {
				s.project = name.project
			}
			p.start(ctx, job{own, s})
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
		server.Pause(ctx, time.Second) // however quickly topics come and go
	}
	for _, r := range now {
		r.stop()
	}
}

// pushed is a subscription whose messages this broker pushes.
type pushed struct {
	*pusher
	source
	set   map[string]string
	slots chan struct{} // has one for each message that is under way

	mu   sync.Mutex
	wait time.Duration // before the next messages are taken

	evicted atomic.Bool // a push was cancelled for its memory, and the endpoint has read none since

	polledAt time.Time // only the poller uses it

	// These belong to the goroutine that receives.
	lacking int64           // the memory that the next message needs, if it has not fitted
	turn    *server.Account // spare memory for that message, or nil
	ended   chan struct{}   // signals the end of a push; nil while the subscription is polled
}

// run takes messages and pushes them. With an order it takes them one by one: the next one with the same key comes only
// when the one before it is settled.
func (s *pushed) run(ctx context.Context) {
	s.ended = make(chan struct{}, 1)
	for ctx.Err() == nil {
		wait := pushWait
		server.Pause(ctx, s.backoff())
		s.awaitRoom(ctx)
		if s.turn != nil && s.turn.Held() > 0 {
			wait = 0 // others wait for the memory
		}
		_, err := s.pushNext(ctx, wait)
		if s.turn != nil {
			s.turn.Close()
			s.turn = nil
		}
		if err != nil {
			server.Pause(ctx, time.Second)
		}
	}
}

func (s *pushed) backoff() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wait
}

// pushNext waits for a free slot, and up to wait for messages. It returns how many pushes it has begun.
func (s *pushed) pushNext(ctx context.Context, wait time.Duration) (int, error) {
	most := s.reserve(ctx)
	if most == 0 {
		return 0, ctx.Err()
	}
	gated, reading := s.deliveries.Begin(ctx, pullBytes)
	reading.ChargeTo(s.tenantUser())
	var got []api.Delivery
	err := s.panics.Call(panics.PubSub, "push", func() (err error) {
		got, err = s.receive(gated, most, wait)
		return err
	})
	admitted := s.admit(ctx, got, len(s.slots) == most)
	reading.Close()
	for range most - len(admitted) {
		<-s.slots
	}
	ended := s.ended
	for _, push := range admitted {
		s.all.Go(func() {
			defer wake.Up(ended)
			defer func() { <-s.slots }()
			defer push.release()
			// After a panic the lock expires, and the message is delivered again.
			_ = s.panics.Run(panics.PubSub, "push", func() { s.push(ctx, push) })
		})
	}
	if len(admitted) < len(got) && ended == nil {
		server.Pause(ctx, pushPauseMin)
	}
	return len(admitted), err
}

// errPushStopped means that the subscription was paused, or has another endpoint.
var errPushStopped = errors.New("the subscription is no longer pushed to this endpoint")

// receive waits for messages. pusher.run notices changes up to a second late, so receive checks the subscription again
// after the wait. Messages that must not be pushed are returned without counting as a delivery.
func (s *pushed) receive(ctx context.Context, most int, wait time.Duration) ([]api.Delivery, error) {
	got, err := s.broker.ReceiveMessages(ctx, api.ReceiveRequest{QueueRef: s.QueueRef, Max: most, MaxBytes: pullBytes,
		Wait: wait, Lock: s.lock, Subscribed: true})
	if len(got) == 0 {
		return nil, err
	}
	d, err := s.broker.DescribeSubscription(ctx, s.Subscription)
	if err == nil && d.PushPaused == "" && d.Topic == s.Queue && d.Settings[pushNote] == s.set[pushNote] {
		return got, nil
	}
	api.ReturnMessages(ctx, s.broker, s.QueueRef, got)
	return nil, cmp.Or(err, errPushStopped)
}

// reserve waits until a message can be pushed, and returns how many can; 0: ctx has ended.
func (s *pushed) reserve(ctx context.Context) (n int) {
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return 0
	}
	for n = 1; !s.ordered; n++ {
		select {
		case s.slots <- struct{}{}:
			continue
		default:
		}
		break
	}
	return n
}

// withStopGrace returns a context that ends with ctx, or pushGrace later if the broker stops. Another broker would
// repeat a push that is cancelled before its answer.
func (p *pusher) withStopGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() != nil {
		return ctx, func() {}
	}
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		defer cancel()
		select {
		case <-p.stopping:
			server.Pause(later, pushGrace)
		default:
		}
	})
	return later, func() {
		stop()
		cancel()
	}
}

// deliver pushes a message and settles it.
func (s *pushed) deliver(ctx context.Context, d *api.Delivery) {
	posting, release := s.withStopGrace(ctx)
	defer release()
	taken, err := s.post(posting, d)
	verdict := api.Settlement{Verb: api.SettleRelease}
	switch {
	case ctx.Err() != nil && !taken, errors.Is(err, errBodyDropped):
		verdict.Verb = api.SettleReturn // it may have arrived
	case taken:
		verdict = accept
	case s.backs:
		verdict.Delay = -1
	}
	s.mu.Lock()
	if verdict.Verb == api.SettleRelease {
		s.wait = min(max(2*s.wait, pushPauseMin), pushPauseMax)
	} else if taken {
		s.wait = 0
	}
	s.mu.Unlock()
	if verdict.Verb == api.SettleRelease {
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err
		}
		s.logger.Debug("push delivery failed", "subscription", s.Subscription,
			"endpoint", api.EndpointShown(s.set[pushNote]), "error", err)
	}
	verdict.Token, verdict.Strict, verdict.InTurn = d.Token, s.exactlyOnce, s.ordered
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadlineMin*time.Second)
	defer cancel()
	outcomes, err := s.broker.SettleMessages(ctx, s.QueueRef, []api.Settlement{verdict})
	if failure := errors.Join(append(outcomes, err)...); failure != nil && taken { // any other lock just expires
		s.failedAcks.Do(func() {
			s.logger.Warn("a pushed message could not be acknowledged, so it may be pushed again",
				"subscription", s.Subscription, "error", failure)
		})
	}
}

// post returns true if the endpoint has taken the message.
func (s *pushed) post(ctx context.Context, d *api.Delivery) (taken bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.lock)
	defer cancel()
	req, err := s.request(ctx, d)
	if err != nil {
		return false, err
	}
	d.Record = record.Record{} // the request has all that is needed of it
	resp, err := s.client.Do(req)
	if err != nil {
		return false, err
	}
	defer func() { _ = resp.Body.Close() }()
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // so that the connection can be used again
	switch resp.StatusCode {
	case http.StatusOK, http.StatusCreated, http.StatusAccepted, http.StatusNoContent, http.StatusProcessing:
		return true, nil
	}
	return false, errStatus(resp.Status)
}

// errStatus is an answer that does not mean that a message was taken.
type errStatus string

func (e errStatus) Error() string { return "it answered " + string(e) }

// pushMessage is a message as endpoints get it. Google has some of it under two names.
type pushMessage struct {
	Message struct {
		Attributes   map[string]string `json:"attributes,omitempty"`
		Data         []byte            `json:"data,omitempty"`
		ID           string            `json:"messageId"`
		OldID        string            `json:"message_id"`
		OrderingKey  string            `json:"orderingKey,omitempty"`
		Published    string            `json:"publishTime"`
		OldPublished string            `json:"publish_time"`
	} `json:"message"`
	Subscription string `json:"subscription"`
	Attempt      int32  `json:"deliveryAttempt,omitempty"`
}

func (s *pushed) request(ctx context.Context, d *api.Delivery) (*http.Request, error) {
	got := s.toReceived([]api.Delivery{*d})[0]
	m, raw := got.GetMessage(), s.set[pushRawNote]
	published := m.GetPublishTime().AsTime().Format(time.RFC3339Nano)
	body := m.GetData()
	if raw == "" {
		p := pushMessage{Subscription: s.set[pushNameNote], Attempt: got.GetDeliveryAttempt()}
		p.Message.Attributes, p.Message.Data, p.Message.OrderingKey = m.GetAttributes(), m.GetData(), m.GetOrderingKey()
		p.Message.ID, p.Message.OldID = m.GetMessageId(), m.GetMessageId()
		p.Message.Published, p.Message.OldPublished = published, published
		var err error
		if body, err = json.Marshal(&p); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.set[pushNote], bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req = dropBodyWhenWritten(req, body)
	req.Header.Set("Content-Type", "application/json")
	if raw != rawMetadata {
		return req, nil
	}
	const prefix = "x-goog-pubsub-"
	req.Header.Set(prefix+"subscription-name", s.set[pushNameNote])
	req.Header.Set(prefix+"message-id", m.GetMessageId())
	req.Header.Set(prefix+"publish-time", published)
	if m.GetOrderingKey() != "" {
		req.Header.Set(prefix+"ordering-key", oneLine(m.GetOrderingKey()))
	}
	for key, value := range m.GetAttributes() {
		if validHeader(key) {
			req.Header.Set(key, oneLine(value))
		}
	}
	return req, nil
}

// validHeader says whether an attribute can be a header's name. Those that cannot are left out.
func validHeader(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_.", r)
	})
}

// oneLine leaves out what a header's value cannot have.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7F {
			return -1
		}
		return r
	}, s)
}
