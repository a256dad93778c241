package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// findMessages is findQueue for commands that read or remove messages. It also takes the name of a subscription that
// is a queue. Commands that send must not, because all readers of its topic would get the messages.
func findMessages(ctx context.Context, c *client.Client, queue, subscription string) (*client.Queue, error) {
	q, err := findQueue(ctx, c, queue, subscription)
	if cli.ExitCode(err) != cli.ExitNotFound || subscription != "" {
		return q, err
	}
	if topic, name, failure := c.Admin().FindQueue(ctx, queue); failure == nil {
		return c.Subscription(topic, name), nil
	}
	return nil, err
}

// withMessages is withQueue with findMessages.
func withMessages(ctx context.Context, a *cli.App, queue, subscription string, f func(*client.Queue) error) error {
	return a.WithClient(func(c *client.Client) error {
		q, err := findMessages(ctx, c, queue, subscription)
		if err != nil {
			return err
		}
		return f(q)
	}, a.ExplainWaits())
}

// locateQueue is Admin.FindQueue with the hint of inOtherVHosts.
func locateQueue(ctx context.Context, c *client.Client, queue string) (topic, subscription string, err error) {
	topic, subscription, err = c.Admin().FindQueue(ctx, queue)
	if cli.ExitCode(err) != cli.ExitNotFound {
		return topic, subscription, err
	}
	// An older broker finds no queue in this way, but lists those that are topics.
	topics, _ := c.Admin().ListTopics(ctx, false)
	if slices.ContainsFunc(topics, func(t client.TopicSummary) bool { return t.Queue && t.Topic == queue }) {
		return queue, "", nil
	}
	return "", "", cmp.Or(inOtherVHosts(ctx, c, queue), err)
}

// inOtherVHosts returns the error for a missing queue whose name exists in other virtual hosts, or else nil.
func inOtherVHosts(ctx context.Context, c *client.Client, queue string) error {
	topics, _ := c.Admin().ListTopics(ctx, false) // without the list, the caller reports its own error
	name := topicname.Shown(queue)
	var found []string
	for _, t := range topics {
		if t.Queue && strings.HasPrefix(topicname.Shown(t.Topic), name+topicname.VHostMark) {
			found = append(found, t.Topic)
		}
	}
	if found == nil {
		return nil
	}
	return cli.WithCode(cli.ExitNotFound,
		fmt.Errorf("the default virtual host has no queue %q: did you mean %s?", name, firstNames(found, len(found))))
}
