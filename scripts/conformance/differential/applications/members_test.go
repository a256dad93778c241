package applications

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/scripts/conformance/differential/harness"
)

type member struct {
	library string
	request []string // the arguments of its join
}

// group is what the members of the scenario's group have seen.
type group struct {
	members   map[string]member
	shares    bool
	isolation kgo.IsolationLevel
	// received and problems are those since the last drain.
	received []record
	problems []string
	drained  []record
}

// join is "join LIBRARY NAME name|pattern|broker-pattern|share SETTING...". It waits until the group is balanced, so
// there must be a partition for each member.
func (s *session) join(call harness.Call) ([]string, error) {
	s.group.shares = call.Arg(2) == "share"
	if s.group.shares || call.Option("isolation.level") == "read_committed" {
		s.group.isolation = kgo.ReadCommitted()
	}
	if s.group.shares {
		err := cmp.Or(s.configureGroup(call.Context, "share.auto.offset.reset", "earliest"),
			s.configureGroup(call.Context, "share.isolation.level", "read_committed"))
		if err != nil {
			return nil, err
		}
	}
	request := append([]string{call.Arg(1), s.topic, call.Arg(2), "group.id=" + s.topic}, settings(call.Step)...)
	return s.addMember(call.Context, call.Arg(1), member{call.Arg(0), request})
}

func (s *session) configureGroup(ctx context.Context, name, value string) error {
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: s.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	response, err := request.RequestWith(ctx, s.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(response.Resources[0].ErrorCode); err != nil {
		return err
	}
	return s.awaitSetting(ctx, kmsg.ConfigResourceTypeGroupConfig, name, value)
}

// leave is "leave MEMBER".
func (s *session) leave(call harness.Call) ([]string, error) {
	if err := s.removeMember(call.Context, call.Arg(0)); err != nil {
		return nil, err
	}
	return s.awaitBalance(call.Context)
}

// restart is "restart MEMBER".
func (s *session) restart(call harness.Call) ([]string, error) {
	m := s.group.members[call.Arg(0)]
	if err := s.removeMember(call.Context, call.Arg(0)); err != nil {
		return nil, err
	}
	return s.addMember(call.Context, call.Arg(0), m)
}

func (s *session) addMember(ctx context.Context, name string, m member) ([]string, error) {
	failure, err := s.ask(ctx, m.library, "join", m.request...)
	if err != nil || len(failure) > 0 {
		return failure, err
	}
	s.group.members[name] = m
	return s.awaitBalance(ctx)
}

func (s *session) removeMember(ctx context.Context, name string) error {
	if _, err := s.ask(ctx, s.group.members[name].library, "leave", name); err != nil {
		return err
	}
	_, err := s.collect(ctx)
	delete(s.group.members, name)
	return err
}

// collect notes what the members have received, and returns the partitions of each.
func (s *session) collect(ctx context.Context) ([][]string, error) {
	var assignments [][]string
	for name, m := range s.group.members {
		words, err := s.ask(ctx, m.library, "report", name)
		if err != nil {
			return nil, err
		}
		assignments = append(assignments, strings.Fields(words[0])[1:])
		for _, word := range words[1:] {
			if r, ok := parseRecord(word); ok {
				s.group.received = append(s.group.received, r)
			} else {
				s.group.problems = append(s.group.problems, name+": "+word)
			}
		}
	}
	return assignments, nil
}

// awaitBalance waits until each partition has one owner, and the members' shares differ by at most one partition.
func (s *session) awaitBalance(ctx context.Context) ([]string, error) {
	if s.group.shares || len(s.group.members) == 0 {
		return nil, nil
	}
	var counts []int
	err := await(ctx, func() error {
		assignments, err := s.collect(ctx)
		if err != nil {
			return err
		}
		counts = nil
		for _, partitions := range assignments {
			counts = append(counts, len(partitions))
		}
		slices.Sort(counts)
		owned := slices.Sorted(slices.Values(slices.Concat(assignments...)))
		ownedOnce := len(owned) == len(s.ends) && len(slices.Compact(owned)) == len(s.ends)
		if !ownedOnce || slices.Max(counts)-counts[0] > 1 {
			return fmt.Errorf("the members have the partitions %v, and report %v", assignments, s.group.problems)
		}
		return nil
	})
	return []string{fmt.Sprint("partitions per member: ", counts)}, err
}

// drain waits until the group has received and committed all records, and shows those since the last drain. A
// rebalance between a poll and its commit repeats records on any server, so "drain distinct" shows each only once.
func (s *session) drain(call harness.Call) ([]string, error) {
	log, err := s.log(call.Context, s.group.isolation)
	if err != nil {
		return nil, err
	}
	distinct := call.Arg(0) == "distinct"
	err = await(call.Context, func() error { return s.checkDrained(call.Context, log) })
	g := &s.group
	if distinct || g.shares { // Then the reports of several members overlap.
		slices.SortStableFunc(g.received, func(a, b record) int { return cmp.Compare(a.offset, b.offset) })
	}
	shown := make([][]record, len(log))
	for _, r := range g.received {
		if !distinct || !contains(g.drained, r) {
			shown[r.partition] = append(shown[r.partition], r)
			g.drained = append(g.drained, r)
		}
	}
	lines := append(summaries(shown), g.problems...)
	g.received, g.problems = nil, nil
	return lines, err
}

func contains(records []record, r record) bool {
	return slices.ContainsFunc(records, func(o record) bool { return o.partition == r.partition && o.offset == r.offset })
}

func (s *session) checkDrained(ctx context.Context, log [][]record) error {
	if _, err := s.collect(ctx); err != nil {
		return err
	}
	all := slices.Concat(log...)
	for _, r := range all {
		if !contains(s.group.drained, r) && !contains(s.group.received, r) {
			return fmt.Errorf("no member has received offset %d of partition %d", r.offset, r.partition)
		}
	}
	if s.group.shares {
		return nil
	}
	committed, err := s.groupOffsets(ctx)
	if err != nil {
		return err
	}
	for _, r := range all {
		if committed[s.topic][int32(r.partition)].At <= r.offset {
			return fmt.Errorf("offset %d of partition %d is not committed", r.offset, r.partition)
		}
	}
	return nil
}
