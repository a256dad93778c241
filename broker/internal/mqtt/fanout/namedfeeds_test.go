package fanout

import (
	"errors"
	"testing"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/rules"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

func TestATenantBeyondItsNamedFeedsAffectsNoOther(t *testing.T) {
	const limit = 4
	partitions := 0
	cfg := &Config{Context: t.Context(), Go: func(func()) {}, SubscriptionBytes: limit * namedFeedBytes,
		Named: func(tenancy.Key, string) rules.Sources {
			sources := rules.Sources{}
			for id := range api.PartitionID(partitions) {
				sources[id+1] = &rules.Source{ID: id + 1}
			}
			return sources
		}}
	subscribe := func(s *Subscriber, topic string) error {
		since := state.Positions{}
		for id := range cfg.Named("", "") {
			since[id] = 0
		}
		since.MarkNamed()
		_, err := s.Subscribe(mqtt.Subscription{Filter: mqtt.NamedPrefix + topic}, since)
		return err
	}
	hub := NewHub(cfg, tenancy.NewKey("greedy"))
	greedy, other := resume(hub, nil), resume(NewHub(cfg, tenancy.Default), nil)
	if err := subscribe(greedy, "later"); err != nil {
		t.Fatal(err)
	}
	partitions = 2 * limit
	hub.SetSources(nil)
	partitions = limit
	if err := subscribe(greedy, "more"); !errors.Is(err, mqtt.ErrLimit) || cfg.NamedReads() != 2*cfg.SubscriptionBytes {
		t.Errorf("got %v with %d bytes", err, cfg.NamedReads())
	}
	if err := subscribe(other, "own"); err != nil {
		t.Error(err)
	}
	greedy.Close()
	other.Close()
	if len(cfg.namedFeeds) != 0 {
		t.Errorf("%v is left", cfg.namedFeeds)
	}
}
