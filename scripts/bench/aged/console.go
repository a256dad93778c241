package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/client"
)

const (
	// Every tenth topic is a queue, and a fifth of the subscriptions read the first topic.
	consoleTopics, consoleSubscriptions, consoleGroups = 10_000, 100_000, 1000
	// writtenTopics is the number of topics, from the first on, that get a message. It fills two pages of a list.
	writtenTopics = 100
	// deadLetterTopic gets the dead letters of all other queues.
	deadLetterTopic = "dead-letters"
	pageLimitMs     = 1000
	// changesAtOnce lets the brokers commit many changes of the metadata together.
	changesAtOnce = 128
)

func topicName(i int) string        { return fmt.Sprintf("topic-%05d", i) }
func subscriptionName(i int) string { return fmt.Sprintf("subscription-%06d", i) }

// console times each page of the console, and the first page of each sort that detailLink finds. It fails if a page
// fails, or if its median time is above the limit.
func (t *trial) console(ctx context.Context) error {
	if err := t.fillConsole(ctx); err != nil {
		return err
	}
	return t.profiled(ctx, "pages", 20*time.Second, func() error {
		followed := map[string]bool{}
		for todo := pagePaths(); len(todo) > 0 && ctx.Err() == nil; todo = todo[1:] {
			for _, match := range detailLink.FindAllStringSubmatch(t.notePage(ctx, todo[0]), -1) {
				if !followed[match[2]] {
					followed[match[2]] = true
					todo = append(todo, html.UnescapeString(match[1]))
				}
			}
		}
		return ctx.Err()
	})
}

// fillConsole creates what the pages show, including a persistent MQTT session and an open AMQP connection.
func (t *trial) fillConsole(ctx context.Context) error {
	if err := t.create(ctx, deadLetterTopic, 1, map[string]string{"queue": "true"}); err != nil {
		return err
	}
	topics, subscriptions := max(t.scaled(consoleTopics), 2), t.scaled(consoleSubscriptions)
	for _, step := range []struct {
		what   string
		count  int
		create func(i int) error
	}{
		{"topics", topics, func(i int) error {
			spec := client.TopicSpec{Name: topicName(i), Partitions: 1}
			if i%10 == 0 {
				spec.Settings = map[string]string{"queue": "true", "queue.dead.letter.topic": deadLetterTopic}
			}
			_, err := t.admin.CreateTopic(ctx, spec)
			return err
		}},
		{"subscriptions", subscriptions, func(i int) error {
			topic := topicName(i % topics)
			if i < subscriptions/5 {
				topic = topicName(0)
			}
			return t.client.Subscription(topic, subscriptionName(i)).CreateAsQueue(ctx, client.SubscriptionQueueSpec{})
		}},
		{"groups", t.scaled(consoleGroups), func(i int) error {
			return t.admin.CommitOffsets(ctx, groupName(i),
				map[client.TopicPartition]client.Commit{{Topic: topicName(i % topics)}: {LeaderEpoch: -1}})
		}},
		{"messages", min(topics, writtenTopics), func(i int) error {
			return t.client.Queue(topicName(i)).Send(ctx, &client.Record{Value: []byte("hello")})
		}},
	} {
		err := t.timed("Creation of the "+step.what, func() error { return each(step.count, changesAtOnce, step.create) })
		if err != nil {
			return err
		}
	}
	ch, err := t.channelTo(ctx, 0)
	if err != nil {
		return err
	}
	return errors.Join(ch.QueueBind(topicName(0), "orders.#", "amq.topic", false, nil), t.fallAsleep(ctx, 0))
}

// pagePaths returns the pages to measure. The first topic is a queue, and has the most subscriptions.
func pagePaths() []string {
	hot, plain, subscription := topicName(0), topicName(1), subscriptionName(0)
	paths := []string{
		"/", "/broker?id=1", "/topics", "/topics?page=2", "/topics?find=9",
		"/topic?name=" + hot, "/topic?name=" + plain,
		"/flow?topic=" + hot, "/flow?topic=" + plain, "/flow?topic=" + deadLetterTopic,
		"/readers", "/readers?page=2", "/readers?find=99", "/readers?kind=consumer-group", "/readers?topic=" + hot,
		"/reader?topic=" + hot + "&kind=subscription&name=" + subscription,
		"/reader?topic=" + hot + "&kind=consumer-group&name=" + groupName(0),
		"/groups", "/group?name=" + groupName(0),
		"/queues", "/queue?name=" + hot, "/queue?name=" + subscription, "/queue?name=" + deadLetterTopic,
		"/records?topic=" + hot, "/record?topic=" + hot + "&partition=0&offset=0",
		"/routing", "/routing?show=exchanges", "/routing?show=bindings", "/routing?show=connections",
		"/routing?show=consumers", "/route", "/clients", "/mqtt", "/mqtt/retained", "/pulsar", "/kinesis",
		"/users", "/acls", "/why", "/quotas", "/backups", "/mirrors", "/tenants", "/schemas", "/operate",
		"/do?action=pause-reader&plan=1&topic=" + hot + "&kind=subscription&reader=" + subscription,
		"/do?action=delete-topic&plan=1&topic=" + hot,
		"/routing?show=policies", "/groups?order=name", "/clients?order=-in",
	}
	for _, column := range strings.Fields("in records size retention expires") {
		paths = append(paths, "/topics?order=-"+column)
	}
	for _, column := range strings.Fields("name consumers in out ready dead-letters oldest") {
		paths = append(paths, "/queues?order=-"+column)
	}
	return paths
}

// errRefused is the answer of a page whose feature is not configured, such as backups without an object store.
var errRefused = errors.New("the request was refused")

// detailLink finds the links to pages whose parameters only their list knows.
var detailLink = regexp.MustCompile(`href="((/connection|/mqtt/session|/subject)\?[^"]+)"`)

// notePage returns the page's body. Each request has an address of its own, so that the console renders the page anew.
func (t *trial) notePage(ctx context.Context, path string) (body string) {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	var times []float64
	var err error
	for round := 0; round < cmp.Or(t.rounds, 3) && err == nil; round++ {
		began := time.Now()
		body, err = getPage(ctx, fmt.Sprintf("http://%s%s%sround=%d", t.cluster.MetricsAddr(0), path, separator, round))
		times = append(times, time.Since(began).Seconds()*1000)
	}
	slices.Sort(times)
	median := times[len(times)/2]
	switch {
	case errors.Is(err, errRefused):
		t.note(path+" (refused), ms", median)
	case err != nil:
		t.fail(fmt.Errorf("%s: %w", path, err))
	case strings.Contains(body, ">incomplete<"):
		t.noteAtMost(path+" (incomplete), ms", median, pageLimitMs)
	default:
		t.noteAtMost(path+", ms", median, pageLimitMs)
	}
	return body
}

func getPage(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
	case resp.StatusCode == http.StatusBadRequest:
		err = errRefused
	case resp.StatusCode != http.StatusOK:
		err = fmt.Errorf("status %d", resp.StatusCode)
	case strings.Contains(string(body), "this page cannot be shown"):
		err = errors.New("its template has failed")
	}
	return string(body), err
}
