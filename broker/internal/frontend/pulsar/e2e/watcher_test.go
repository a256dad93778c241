package e2e

import (
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
	"github.com/flotilla-log/flotilla/client"
)

func watch(pattern string) *wire.WatchTopics {
	return &wire.WatchTopics{Namespace: "public/default", Pattern: full(pattern)}
}

func topicWatcher(c cluster) {
	c.brokers.CreateTopic("seen-a", 1, 1)
	p := c.connect()
	equal(c, expect[wire.WatchTopicsSuccess](p.send(watch("seen-."))).Topics, []string{full("seen-a")})
	c.brokers.CreateTopic("seen-never", 1, 1)
	c.brokers.CreateTopic("seen-b", 2, 1)
	equal(c, expect[wire.WatchTopicsUpdate](p).New, []string{full("seen-b-partition-0"), full("seen-b-partition-1")})
	_, err := c.any().CreatePartitions(c.Context(), api.CreatePartitionsRequest{Name: "seen-b", Total: 3})
	must(c, err)
	equal(c, expect[wire.WatchTopicsUpdate](p).New, []string{full("seen-b-partition-2")})
	must(c, c.any().DeleteTopic(c.Context(), api.DeleteTopicRequest{Name: "seen-a"}))
	update := expect[wire.WatchTopicsUpdate](p)
	equal(c, update.Deleted, []string{full("seen-a")})
	again := watch("seen-.")
	again.Hash = update.Hash
	equal(c, *expect[wire.WatchTopicsSuccess](p.send(again)), wire.WatchTopicsSuccess{Hash: update.Hash})
	expect[wire.Success](p.send(&wire.CloseWatcher{}))
	c.brokers.CreateTopic("seen-c", 1, 1)
	p.refused(watch("(?!seen).*"), wire.NotAllowed)
}

// watchers shows a user only the topics of its own tenant that it may describe.
func (s site) watchers() {
	create := func(topic string) {
		_, err := s.admin.CreateTopic(s.Context(), client.TopicSpec{Name: topic, Partitions: 1, ReplicationFactor: 1})
		must(s, err)
	}
	own := map[string]string{"ada": "seen-default", "ada@acme": "seen-acme"}[s.login]
	s.acl("describe", "topic", "seen-default", false)
	s.acl("describe", "topic", "seen-acme", false)
	p := s.anonymous().connect("basic", s.login+":secret")
	p.refused(&wire.WatchTopics{Namespace: "globex/default", Pattern: ".*"}, wire.AuthorizationError)
	equal(s, expect[wire.WatchTopicsSuccess](p.send(watch("seen-.*"))).Topics, nil)
	create("seen-later")
	create(own)
	equal(s, expect[wire.WatchTopicsUpdate](p).New, []string{full(own)})
	s.acl("describe", "topic", "seen-later", false)
	equal(s, expect[wire.WatchTopicsUpdate](p).New, []string{full("seen-later")})
	for _, topic := range []string{own, "seen-later"} {
		s.acl("all", "topic", topic, true)
		equal(s, expect[wire.WatchTopicsUpdate](p).Deleted, []string{full(topic)})
	}
}
