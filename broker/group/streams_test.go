package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/streamsgroup"
)

// counting reads the topic "t", and has its state in "log".
func counting() *streamsgroup.Topology {
	return &streamsgroup.Topology{Subtopologies: []streamsgroup.Subtopology{{ID: "0", Sources: []string{"t"},
		Changelogs: []streamsgroup.InternalTopic{{Name: "log", Settings: []streamsgroup.Pair{{Key: "k", Value: "v"}}}}}}}
}

func streamsEvents() []Event {
	topology := counting()
	s := &topology.Subtopologies[0]
	s.RepartitionSinks, s.RepartitionSources = []string{"r"}, []streamsgroup.InternalTopic{{Name: "r", Partitions: 2}}
	s.Copartitions = []streamsgroup.Copartition{{Sources: []int16{0}, RepartitionSources: []int16{0}}}
	offsets := []streamsgroup.TaskOffset{{Task: streamsgroup.Task{Subtopology: "0", Partition: 1}, Offset: 1 << 40}}
	profile := &streamsgroup.Profile{Process: "p", Endpoint: streamsgroup.Endpoint{Host: "h", Port: 65535},
		Tags: []streamsgroup.Pair{{Key: "zone", Value: "a"}}, Offsets: offsets, EndOffsets: offsets}
	task := TargetPartition{TopicPartition: api.TopicPartition{Topic: activeRole + "0", Partition: 1}}
	return []Event{
		&streamsHeartbeat{Heartbeat{Group: "s", MemberID: "m", Owned: []api.TopicPartition{}},
			topology, profile, true, true},
		&streamsTarget{Target{"s", 1, "sticky", []TargetPart{{"m", []TargetPartition{task}}}},
			basis{[]int32{2, 2, 2}, 7, 1}},
	}
}

// largeApplication has many topics, tasks and task offsets.
func largeApplication(id string) []Event {
	topology, profile := &streamsgroup.Topology{}, &streamsgroup.Profile{}
	target := &streamsTarget{Target: Target{Group: id, Epoch: 1, Assignments: []TargetPart{{MemberID: "m"}}}}
	for i := range 15 {
		name := fmt.Sprint(i)
		topology.Subtopologies = append(topology.Subtopologies, streamsgroup.Subtopology{ID: name,
			Sources: []string{"in" + name}, Changelogs: []streamsgroup.InternalTopic{{Name: "log" + name}}})
		profile.Offsets = append(profile.Offsets, streamsgroup.TaskOffset{Task: streamsgroup.Task{Subtopology: name}})
		target.Assignments[0].Partitions = append(target.Assignments[0].Partitions,
			TargetPartition{TopicPartition: api.TopicPartition{Topic: activeRole + name}})
	}
	target.counts = slices.Concat(slices.Repeat([]int32{1}, 15), make([]int32, 15))
	return []Event{&streamsHeartbeat{Heartbeat: Heartbeat{Group: id, MemberID: "m"}, topology: topology, profile: profile},
		target, &Advance{Group: id, MemberID: "m"}}
}

// streamsTest is a coordinator partition on two brokers, with the topics of counting.
type streamsTest struct {
	*testing.T
	log      *fakeLog
	leader   *fakeBroker
	standbys atomic.Int32
}

func withStreams(t *testing.T, partitions int32, delay time.Duration, test func(*streamsTest)) {
	synctest.Test(t, func(t *testing.T) {
		s := &streamsTest{T: t, log: newFakeLog(t, 2, Settings{})}
		for _, b := range s.log.brokers {
			b.cfg.StreamsSettings = func(string) StreamsSettings {
				settings := defaultStreamsSettings
				settings.InitialDelay, settings.Standbys = delay, s.standbys.Load()
				return settings
			}
		}
		s.log.create("t", 0, partitions)
		s.log.create("log", 0, partitions)
		s.leader = s.log.start(0)
		defer s.log.stop()
		test(s)
	})
}

// failOver has the other broker lead, with the state from a checkpoint.
func (s *streamsTest) failOver() {
	s.leader.LeaderStop()
	next := s.log.brokers[1-s.leader.self]
	if err := next.machine.Restore(checkpoint(s.T, next.machine)); err != nil {
		s.Fatal(err)
	}
	s.leader = s.log.start(next.self)
}

func (s *streamsTest) wantState(want string) {
	s.Helper()
	if d := must[api.GroupDescription](s.T)(s.leader.Describe(ctx, "g")); d.State != want || d.Type != "streams" {
		s.Fatalf("the group is not %s: %+v", want, d)
	}
}

// thread is a member as Kafka Streams implements it.
type thread struct {
	id, process string
	epoch       int32
	tasks       streamsgroup.Assignment
	last        streamsgroup.Reply
}

func (m *thread) request() streamsgroup.Heartbeat {
	req := streamsgroup.Heartbeat{MemberRef: api.MemberRef{Group: "g", MemberID: m.id, Generation: m.epoch},
		RebalanceTimeout: -1, Owned: new(m.tasks), EndpointEpoch: m.last.EndpointEpoch}
	if m.epoch == 0 {
		req.Topology, req.Process, req.RebalanceTimeout = counting(), &m.process, time.Minute
		req.Endpoint = &streamsgroup.Endpoint{Host: m.process, Port: 1}
	}
	return req
}

func (s *streamsTest) send(req streamsgroup.Heartbeat) (streamsgroup.Reply, error) {
	return s.leader.StreamsOperations().(streamsgroup.Operations).StreamsHeartbeat(ctx, req)
}

func (m *thread) take(r streamsgroup.Reply) {
	m.epoch, m.last = r.Epoch, r
	if r.Assignment != nil {
		m.tasks = *r.Assignment
	}
}

// beat checks the member's active and standby tasks after a heartbeat.
func (s *streamsTest) beat(m *thread, want string) {
	s.Helper()
	m.take(must[streamsgroup.Reply](s.T)(s.send(m.request())))
	if got := fmt.Sprint(m.tasks); got != want {
		s.Fatalf("%s has %s, want %s: %+v", m.id, got, want, m.last)
	}
}

func (s *streamsTest) commit(m *thread, epoch, partition int32) error {
	return s.leader.CommitOffsets(ctx, api.MemberRef{Group: "g", MemberID: m.id, Generation: epoch},
		[]api.OffsetCommit{{TopicPartition: api.TopicPartition{Topic: "t", Partition: partition}, Offset: 1}})
}

func TestActiveAndStandbyTasksMove(t *testing.T) {
	withStreams(t, 2, 0, func(s *streamsTest) {
		s.standbys.Store(1)
		a, b := &thread{id: "a", process: "A"}, &thread{id: "b", process: "B"}
		s.beat(a, "{[{0 0} {0 1}] []}")
		s.beat(b, "{[] [{0 0}]}")
		s.beat(a, "{[{0 0}] [{0 1}]}") // The active task becomes a standby in one step.
		s.beat(b, "{[] [{0 0}]}")
		s.wantState("Reconciling")
		s.beat(a, "{[{0 0}] [{0 1}]}")
		s.beat(b, "{[{0 1}] [{0 0}]}")
		if got := fmt.Sprint(b.last.Hosts); got != "[{{A 1} [{t [0]}] [{t [1]}]} {{B 1} [{t [1]}] [{t [0]}]}]" {
			s.Errorf("endpoints: %s", got)
		}
		s.wantState("Stable")

		// The members are to swap their roles. Each keeps its standby until the other has given the task up.
		swap := &streamsTarget{Target: Target{Group: "g", Epoch: b.epoch}}
		s.leader.machine.view("g", func(g *group) { swap.basis = g.app.basis })
		for m, other := range map[*thread]*thread{a: b, b: a} {
			target := TargetPart{MemberID: m.id}
			for _, p := range partsOfTasks(other.tasks) {
				target.Partitions = append(target.Partitions, TargetPartition{TopicPartition: p.TopicPartition})
			}
			swap.Assignments = append(swap.Assignments, target)
		}
		if err := s.leader.do(ctx, swap); err != nil {
			s.Fatal(err)
		}
		s.beat(a, "{[] [{0 0} {0 1}]}")
		s.beat(a, "{[] [{0 0} {0 1}]}")
		s.beat(b, "{[] [{0 0} {0 1}]}")
		s.beat(b, "{[{0 0}] [{0 1}]}")
		s.beat(a, "{[{0 1}] [{0 0}]}")
		s.wantState("Stable")
	})
}

func TestStreamsCommitsAreFencedByTask(t *testing.T) {
	withStreams(t, 2, 0, func(s *streamsTest) {
		a, b := &thread{id: "a", process: "A"}, &thread{id: "b", process: "B"}
		s.beat(a, "{[{0 0} {0 1}] []}")
		old := a.epoch
		s.beat(b, "{[] []}")
		s.beat(a, "{[{0 0}] []}")
		if err := s.commit(a, old, 1); err != nil {
			s.Fatalf("a task that is being revoked: %v", err)
		}
		s.beat(a, "{[{0 0}] []}")
		s.beat(b, "{[{0 1}] []}")
		if err := s.commit(a, old, 0); err != nil {
			s.Fatalf("a task that the member has kept: %v", err)
		}
		wantCode(s.T, s.commit(a, old, 1), api.CodeStaleMemberEpoch)
		wantCode(s.T, s.commit(b, old, 1), api.CodeStaleMemberEpoch)
		d := must[api.GroupDescription](s.T)(s.leader.Describe(ctx, "g"))
		if len(d.Offsets) != 2 || d.Offsets[0].MemberID != "a" || d.Offsets[1].MemberID != "b" {
			s.Errorf("%+v", d)
		}
		time.Sleep(time.Minute) // virtual
		wantCode(s.T, s.commit(b, b.epoch, 1), api.CodeUnknownMember)
		s.wantState("Empty")
	})
}

// A client that may not create topics must not have another member create them.
func TestStaleMemberCreatesNoTopics(t *testing.T) {
	withStreams(t, 2, 0, func(s *streamsTest) {
		a, b := &thread{id: "a", process: "A"}, &thread{id: "b", process: "B"}
		req := a.request()
		req.Topology.Epoch = 1
		req.Topology.Subtopologies[0].Changelogs[0].Name = "absent"
		s.follow(a, req)
		if len(a.last.Missing) != 1 {
			s.Errorf("the member with the group's topology: %+v", a.last)
		}
		s.beat(b, "{[] []}")
		if len(b.last.Missing) > 0 || len(b.last.Statuses) == 0 || b.last.Statuses[0].Code != streamsgroup.StaleTopology {
			s.Errorf("the member with an older topology: %+v", b.last)
		}
	})
}

func TestStreamsGroupSurvivesFailover(t *testing.T) {
	withStreams(t, 2, 3*time.Second, func(s *streamsTest) {
		a := &thread{id: "a", process: "A"}
		s.beat(a, "{[] []}")
		s.wantState("Assigning")
		s.failOver() // The delay begins again.
		time.Sleep(4 * time.Second)
		s.beat(a, "{[{0 0} {0 1}] []}")

		// The next coordinator has not heard of the topics yet.
		s.log.topics.Clear()
		s.log.madeMu.Lock()
		s.log.next = 1
		s.log.madeMu.Unlock()
		commands := s.log.count()
		s.failOver()
		s.log.tell()
		for range 5 {
			time.Sleep(5 * time.Second)
			s.beat(a, "{[{0 0} {0 1}] []}")
		}
		if n := s.log.count() - commands; n > 0 || a.last.Hosts != nil || a.last.Assignment != nil {
			s.Errorf("%d commands without a change: %+v", n, a.last)
		}
		s.log.create("other", 0, 9) // Now its metadata is current, so the topics are gone.
		time.Sleep(time.Second)
		s.beat(a, "{[] []}")
		if len(a.last.Statuses) != 1 || a.last.Statuses[0].Code != streamsgroup.MissingSourceTopics {
			s.Errorf("%+v", a.last)
		}
		s.wantState("NotReady")
	})
}

// TestStreamsMembersAtRandom has members join, leave, miss replies and fall silent, through failovers. As the members
// see it, no task is ever active twice, or twice in one process. In the end all tasks run.
func TestStreamsMembersAtRandom(t *testing.T) {
	for seed := range uint64(20) {
		withStreams(t, 6, time.Second, func(s *streamsTest) {
			rng := rand.New(rand.NewPCG(seed, 1))
			var threads []*thread
			for i := range 5 {
				threads = append(threads, &thread{id: fmt.Sprint(i), process: fmt.Sprint(i % 3)})
			}
			for range 300 {
				s.disturb(rng, threads[rng.IntN(len(threads))])
				if err := checkThreads(threads); err != nil {
					s.Fatalf("seed %d: %v", seed, err)
				}
			}
			for range 8 {
				for _, m := range threads {
					s.follow(m, m.request())
				}
				time.Sleep(time.Second)
			}
			s.wantState("Stable")
			active, standby := 0, 0
			for _, m := range threads {
				active, standby = active+len(m.tasks.Active), standby+len(m.tasks.Standby)
			}
			if active != 6 || standby != 6*int(s.standbys.Load()) {
				s.Errorf("seed %d: %d active and %d standby tasks", seed, active, standby)
			}
			s.leader.LeaderStop()
			checkMachine(s.T, s.leader.machine)
		})
	}
}

func (s *streamsTest) disturb(rng *rand.Rand, m *thread) {
	req := m.request()
	switch n := rng.IntN(40); {
	case n == 0:
		s.failOver()
	case n == 1:
		s.standbys.Store(rng.Int32N(3))
	case n < 5 && m.epoch > 0:
		req.Generation = -1
		*m = thread{id: m.id, process: m.process}
		_, _ = s.send(req)
	case n < 9:
		_, _ = s.send(req) // The reply is lost.
	case n < 15:
		req.Offsets = []streamsgroup.TaskOffset{{Task: streamsgroup.Task{Subtopology: "0"}, Offset: rng.Int64()}}
		s.follow(m, req)
	default:
		s.follow(m, req)
	}
	time.Sleep(50 * time.Millisecond) // virtual
}

// follow gives up all tasks if the member is fenced.
func (s *streamsTest) follow(m *thread, req streamsgroup.Heartbeat) {
	r, err := s.send(req)
	if err == nil {
		m.take(r)
		return
	}
	wantCode(s.T, err, api.CodeFencedMemberEpoch)
	*m = thread{id: m.id, process: m.process}
}

func checkThreads(threads []*thread) error {
	holders := map[string]string{}
	for _, m := range threads {
		var keys []string
		for _, task := range m.tasks.Active {
			keys = append(keys, fmt.Sprint("active task ", task))
		}
		for _, task := range slices.Concat(m.tasks.Active, m.tasks.Standby) {
			keys = append(keys, fmt.Sprint("task ", task, " in process ", m.process))
		}
		for _, key := range keys {
			if holders[key] != "" {
				return fmt.Errorf("members %s and %s have %s", holders[key], m.id, key)
			}
			holders[key] = m.id
		}
	}
	return nil
}

// A release that does not know streams groups must refuse their checkpoint, and must be able to read all others.
func TestOnlyStreamsGroupsNeedTheNewestCheckpoint(t *testing.T) {
	m := NewMachine(nil)
	m.Apply(EncodeCommand(Limits{}, streamsEvents()...), time.UnixMilli(5), 1)
	with := checkpoint(t, m)[0]
	m.Apply(EncodeCommand(Limits{}, &Leave{Group: "s", MemberID: "m"}, &Join{Group: "s", NewID: "c",
		ProtocolType: "consumer", Protocols: []api.GroupProtocol{{Name: "range"}}}), time.UnixMilli(6), 2)
	if without := checkpoint(t, m)[0]; with != streamsCheckpoint || without != 1 {
		t.Errorf("checkpoint version %d with a streams group, and %d after it has become classic", with, without)
	}
	checkMachine(t, m)
}
