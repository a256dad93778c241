package sim

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// statusWithin is how long a broker may take to tell its status.
const statusWithin = 10 * second

func statusOf(n *Node) (s api.ClusterStatus, problems string, err error) {
	b := n.Up()
	if b == nil {
		return s, "", fmt.Errorf("broker %d is down", n.ID)
	}
	ctx, cancel := context.WithTimeout(context.Background(), statusWithin)
	defer cancel()
	s, err = b.Status(ctx)
	for _, p := range s.Problems {
		if p.Topic != "" {
			problems += fmt.Sprintf("%s/%d: ", p.Topic, p.Partition)
		}
		problems += p.Problem + "\n"
	}
	return s, problems, err
}

// checkStatuses requires that every broker names the sick part. A broker that is ready must also not call a partition
// leaderless, since all are served.
func (e *episode) checkStatuses() error {
	for _, n := range e.r.c.Members() {
		if e.named == nil || e.fatal && n == e.victim {
			continue
		}
		_, problems, err := statusOf(n)
		if err == nil {
			err = e.named(problems)
		}
		if err == nil && n.Up().CaughtUp() == nil && strings.Contains(problems, "no leader") {
			err = errors.New("it calls a partition leaderless")
		}
		if err != nil {
			return fmt.Errorf("the status of broker %d: %w; its problems are:\n%s", n.ID, err, problems)
		}
		e.r.checked(checkedStatuses, 1)
	}
	return nil
}

// mentions returns an error unless one of the problems matches a regular expression, formatted as by fmt.Sprintf.
func mentions(problems, format string, args ...any) error {
	pattern := fmt.Sprintf(format, args...)
	if !regexp.MustCompile(pattern).MatchString(problems) {
		return fmt.Errorf("no problem matches %q", pattern)
	}
	return nil
}

func (r *run) allReady() error {
	for _, n := range r.c.Members() {
		b := n.Up()
		if b == nil {
			return fmt.Errorf("broker %d is down", n.ID)
		}
		if err := b.CaughtUp(); err != nil {
			return fmt.Errorf("broker %d is not ready: %w", n.ID, err)
		}
	}
	return nil
}

// allReturned returns nil if every broker is ready, leads partitions and reports no problem.
func (r *run) allReturned() error {
	if err := r.allReady(); err != nil {
		return err
	}
	for _, n := range r.c.Members() {
		s, problems, err := statusOf(n)
		if err != nil {
			return err
		}
		if problems != "" {
			return fmt.Errorf("broker %d reports:\n%s", n.ID, problems)
		}
		if i := slices.IndexFunc(s.Brokers, func(b api.BrokerStatus) bool { return b.Leaders == 0 }); i >= 0 {
			return fmt.Errorf("broker %d leads nothing", s.Brokers[i].ID)
		}
	}
	return nil
}

// epochs has the leader epoch of each partition, and the ID of the controller.
func (r *run) epochs() map[string]int32 {
	m := r.running().Metadata(nil)
	epochs := map[string]int32{"the metadata group": int32(m.Controller)}
	for _, t := range m.Topics {
		for i, p := range t.Partitions {
			epochs[fmt.Sprint(t.Name, "/", i)] = p.LeaderEpoch
		}
	}
	return epochs
}

// unmoved returns an error if there was an election since epochs returned its result.
func (r *run) unmoved(before map[string]int32) error {
	now := r.epochs()
	for name, epoch := range before {
		if now[name] != epoch {
			return fmt.Errorf("the leadership of %s has moved", name)
		}
	}
	return nil
}
