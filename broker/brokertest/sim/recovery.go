package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/recovery/engine"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Loss is a schedule in which brokers are lost for good, and an operator recovers the cluster. The first broker to
// reach each step of the recovery is killed there. Afterwards the lost brokers return with their disks, and are
// replaced.
type Loss struct {
	// Lost are the brokers in the order of their failures. Clients write in between.
	Lost []int32
	// Joiner adds a broker after the cluster has begun, which gets replicas and no vote in the metadata group.
	Joiner bool
	// Unseen adds a broker while the survivors are down. It is lost too, and the operator does not name it.
	Unseen bool
	// Stale cuts the survivors off first. They get records that they cannot commit, lose their power, and start again
	// only after the others have acknowledged more records and are lost.
	Stale bool
	// Moving reassigns all partitions just before the loss.
	Moving bool
	// Restart cuts the survivors' power after the loss. They have no snapshot of the metadata then.
	Restart bool
	// ReplaceFirst starts the lost brokers with empty disks before the recovery, as Kubernetes does.
	ReplaceFirst bool
	// Level9 runs a release without recoveries until the survivors restart.
	Level9 bool
	// Tiered tiers the topic, and leaves an object in the store that only the lost brokers knew.
	Tiered bool
}

const (
	lossTopic      = "kept"
	lossPartitions = 5
	recoverWithin  = 3 * time.Minute
)

var recoverySteps = []string{engine.StepBanned, engine.StepAllBanned, engine.StepBegun, engine.StepAssigned,
	engine.StepPartitionsLead, engine.StepReconciled}

func losing(name string, founders int, loss Loss) Plan {
	return Plan{Name: name, Seed: 1, Founders: founders, SyncMs: fast, Loss: &loss}
}

// lossRun is the state of a run with Plan.Loss.
type lossRun struct {
	*run
	*Loss
	rng             *rand.Rand
	client          *client.Client
	store           *objectstore.Memory
	lost, survivors []*Node
	upgraded        atomic.Bool
	killedAt        sync.Map // the keys are steps
	restarts        sync.WaitGroup
	unknownObject   string
	partitions      [lossPartitions]lossPartition
}

// lossPartition is the model of one partition. Each record's value is its number.
type lossPartition struct {
	written int
	acked   map[int64]int     // by offset
	ackedAt map[int]time.Time // by number
	// verdicts are what the plans and reports have said that the partition may lack.
	verdicts []string
	// held is the offset below which a survivor had all records. outcome is nil if the partition kept its majority.
	held    int64
	outcome *client.RecoveredPartition
}

func (r *run) runLoss(rng *rand.Rand) Result {
	l := &lossRun{run: r, Loss: r.plan.Loss, rng: rng, store: objectstore.NewMemory(r.plan.Seed)}
	r.c.Tune = l.tune
	r.inOrder([]namedStep{
		{"starting", l.start}, {"losing brokers", l.lose}, {"refusals", l.refusals}, {"recovering", l.recoverCluster},
		{"verdicts", l.checkVerdicts}, {"records", l.checkRecords},
		{"new topic", l.checkNewTopic}, {"lost brokers return", l.returnLost},
		{"replacing", l.replace}, {"repair", l.awaitRepair}, {"records after the repair", l.checkRecords},
		{"unknown object", l.checkUnknownObject},
	})
	l.restarts.Wait()
	if l.client != nil {
		_ = l.client.Close()
	}
	return r.killAndReport()
}

func (l *lossRun) tune(cfg *broker.Config) {
	n := l.c.Nodes[cfg.ID-1]
	cfg.Seams.ObjectStore = l.store
	cfg.Seams.RecoveryStep = func(step string) { l.killAt(n, step) }
	if l.Tiered {
		cfg.Seams.RetentionEvery = 200 * milli // garbage is kept for ten times as long
	}
	if l.Restart {
		cfg.Seams.MetadataSnapshotEvery = 0
	}
	if l.Level9 && !l.upgraded.Load() {
		cfg.Seams.Levels = feature.Range{Oldest: feature.Supported().Oldest, Newest: 9}
	}
}

// killAt ends a broker that is the first to reach a step, and starts it again a little later. A broker that was killed
// at an earlier step may run on for a moment, and does not count.
func (l *lossRun) killAt(n *Node, step string) {
	if n.Up() == nil {
		return
	}
	if _, before := l.killedAt.LoadOrStore(step, true); before {
		return
	}
	l.logf("broker %d is killed at step %q", n.ID, step)
	l.checked("kills during a recovery", 1)
	n.Kill((uint64(len(step))+l.plan.Seed)%2 == 0)
	l.restarts.Go(func() {
		_ = sleep(context.Background(), 500*milli)
		l.startAll(n)
	})
}

// poll asks until f has no error. Unlike eventually, it starts no broker.
func poll(within time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	for {
		err := f(ctx)
		if err == nil || sleep(ctx, 200*milli) != nil {
			return err
		}
	}
}

func (l *lossRun) start() (err error) {
	if err := l.boot(l.rng); err != nil {
		return err
	}
	if l.Joiner {
		if err := l.join().Await(readyWithin); err != nil {
			return err
		}
	}
	for _, id := range l.Lost {
		l.lost = append(l.lost, l.c.Nodes[id-1])
	}
	l.survivors = slices.DeleteFunc(l.c.Members(), func(n *Node) bool { return slices.Contains(l.lost, n) })
	if l.client, err = l.c.Client("10.0.1.1", l.c.Members()...); err != nil {
		return err
	}
	ctx, admin := context.Background(), l.client.Admin()
	spec := client.TopicSpec{Name: lossTopic, Partitions: lossPartitions, ReplicationFactor: 3}
	if l.Tiered {
		spec.Settings = map[string]string{"remote.storage.enable": "true", "local.retention.ms": "100",
			"segment.ms": "300"}
	}
	if _, err := admin.CreateTopic(ctx, spec); err != nil {
		return err
	}
	if err := l.reassign(0); err != nil {
		return err
	}
	if err := errors.Join(l.awaitRepair(), l.write(10*time.Second), l.awaitRepair()); err != nil {
		return err
	}
	_, err = admin.CreateBackup(ctx, client.BackupOptions{}) // so that the cluster has a token in the store
	return err
}

// reassign puts partition p on three brokers in a row, beginning with the one at p+shift.
func (l *lossRun) reassign(shift int32) error {
	brokers := int32(len(l.c.Members()))
	var targets []client.PartitionTarget
	for p := range int32(lossPartitions) {
		tp := client.TopicPartition{Topic: lossTopic, Partition: p}
		targets = append(targets, client.PartitionTarget{TopicPartition: tp,
			Replicas: []int32{(p+shift)%brokers + 1, (p+shift+1)%brokers + 1, (p+shift+2)%brokers + 1}})
	}
	errs, err := l.client.Admin().Reassign(context.Background(), targets)
	return errors.Join(append(errs, err)...)
}

// write appends three records to each partition, one at a time.
func (l *lossRun) write(within time.Duration, opts ...client.ProducerOption) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	producer, err := l.client.NewProducer(opts...)
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close(ctx) }()
	var errs [lossPartitions]error
	var wg sync.WaitGroup
	for i := range l.partitions {
		wg.Go(func() {
			for n := 0; n < 3 && errs[i] == nil; n++ {
				errs[i] = l.partitions[i].append(ctx, producer, int32(i))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

func (p *lossPartition) append(ctx context.Context, producer *client.Producer, partition int32) error {
	p.written++
	if p.acked == nil {
		p.acked, p.ackedAt = map[int64]int{}, map[int]time.Time{}
	}
	result, err := producer.Append(ctx, lossTopic, partition, []*client.Record{{Value: []byte(strconv.Itoa(p.written))}})
	if err != nil {
		return err
	}
	p.acked[result.BaseOffset], p.ackedAt[p.written] = p.written, time.Now()
	return nil
}

// joinUnseen stops the survivors, and adds a broker to the lost ones.
func (l *lossRun) joinUnseen() error {
	for _, n := range l.survivors {
		n.Kill(true)
	}
	n := l.join()
	l.lost = append(l.lost, n)
	return n.Await(readyWithin)
}

func (l *lossRun) lose() error {
	if l.Unseen {
		if err := l.joinUnseen(); err != nil {
			return err
		}
	}
	if l.Stale {
		if err := l.leaveBehind(); err != nil {
			return err
		}
	}
	if l.Moving {
		if err := l.reassign(2); err != nil {
			return err
		}
		_ = sleep(context.Background(), time.Duration(l.rng.IntN(600))*milli)
	}
	for i, n := range l.lost {
		n.Kill(true)
		if i < len(l.lost)-1 && !l.Moving && !l.Unseen && !l.Stale {
			_ = l.write(4 * time.Second) // some partitions have lost their majority already
		}
	}
	if l.Unseen || l.Stale {
		l.startAll(l.survivors...)
	}
	_ = sleep(context.Background(), 6*time.Second)
	for i := range l.partitions {
		l.partitions[i].held = max(l.partitions[i].held, l.heldOf(int32(i)))
	}
	if err := l.leaveUnknownObject(); err != nil {
		return err
	}
	l.upgraded.Store(true)
	if l.Restart {
		for _, n := range l.survivors {
			n.Kill(true)
		}
		l.startAll(l.survivors...)
	}
	if l.ReplaceFirst {
		return l.replace()
	}
	return nil
}

// leaveUnknownObject stores what a lost leader of term 2 could have uploaded beyond the survivor's log.
func (l *lossRun) leaveUnknownObject() error {
	if !l.Tiered {
		return nil
	}
	m := l.survivors[0].Up().Metadata([]string{lossTopic})
	l.unknownObject = objectstore.PartitionPrefix(m.ClusterID, m.Topics[0].ID, 0) +
		fmt.Sprintf("%020d-%020d-2-%016x.0", 900, 999, 1)
	return l.store.Create(context.Background(), l.unknownObject, strings.NewReader("x"), 1)
}

// checkUnknownObject expects the object to outlast several sweeps, and to go once retention is resumed.
func (l *lossRun) checkUnknownObject() error {
	if !l.Tiered {
		return nil
	}
	ctx := context.Background()
	_ = sleep(ctx, 15*time.Second)
	if _, err := l.store.Stat(ctx, l.unknownObject); err != nil {
		return fmt.Errorf("while retention is paused: %w", err)
	}
	if err := l.client.Admin().ResumeRetention(ctx, ""); err != nil {
		return err
	}
	return poll(time.Minute, func(ctx context.Context) error {
		if _, err := l.store.Stat(ctx, l.unknownObject); !errors.Is(err, objectstore.ErrNotFound) {
			return fmt.Errorf("the object has outlasted the pause: %v", err)
		}
		return nil
	})
}

// heldOf is the highest high watermark among the survivors. With three brokers, the last acknowledged record needed the
// survivor, which may not have heard that it is committed.
func (l *lossRun) heldOf(partition int32) (held int64) {
	for _, n := range l.survivors {
		s, _ := n.Up().LocalReplica(api.TopicPartition{Topic: lossTopic, Partition: partition})
		held = max(held, int64(s.HighWatermark))
	}
	if len(l.c.Members()) == 3 && !l.Stale {
		for offset := range l.partitions[partition].acked {
			held = max(held, offset+1)
		}
	}
	return held
}

// refusals tries a list that lacks a lost broker, and one with a survivor.
func (l *lossRun) refusals() error {
	for _, lost := range [][]int32{l.Lost[1:], append(slices.Clone(l.Lost), int32(l.survivors[0].ID))} {
		err := poll(time.Minute, func(ctx context.Context) error {
			_, err := l.client.Admin().Recover(ctx, client.RecoverRequest{Lost: lost, Execute: true})
			if errors.Is(err, client.CodePolicyViolation) {
				return nil
			}
			return fmt.Errorf("with brokers %v as lost: %v", lost, err)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *lossRun) ask(req client.RecoverRequest) (report client.RecoveryReport, err error) {
	req.Lost = l.Lost
	err = poll(recoverWithin, func(ctx context.Context) error {
		report, err = l.client.Admin().Recover(ctx, req)
		l.logf("%+v: %+v, %v", req, report, err)
		return err
	})
	return report, err
}

func (l *lossRun) recoverCluster() error {
	token := l.token()
	plan, err := l.ask(client.RecoverRequest{})
	if err != nil {
		return err
	}
	report, err := l.ask(client.RecoverRequest{Execute: true})
	if err != nil {
		return err
	}
	l.restarts.Wait()
	for _, step := range recoverySteps {
		if _, killed := l.killedAt.Load(step); !killed {
			return fmt.Errorf("nobody has reached step %q", step)
		}
	}
	if report.ID != plan.ID || report.Phase != "finished" || report.Metadata.Forced != plan.Metadata.Forced {
		return fmt.Errorf("the plan was %+v, and the report is %+v", plan, report)
	}
	if report.Metadata.Forced && l.token() == token {
		return errors.New("the object store has the old token")
	}
	if !slices.ContainsFunc(report.Partitions, func(p client.RecoveredPartition) bool { return p.Action == "forced" }) {
		return errors.New("no partition was forced")
	}
	l.noteVerdicts(plan)
	l.note(report)
	again, err := l.ask(client.RecoverRequest{Execute: true, RecreateEmpty: true})
	if err != nil {
		return err
	}
	offline := slices.ContainsFunc(report.Partitions, func(p client.RecoveredPartition) bool { return p.Survivor < 0 })
	if offline == (again.ID == report.ID) {
		return fmt.Errorf("after %+v, the command with --recreate-empty gives %+v", report, again)
	}
	l.note(again)
	return nil
}

func (l *lossRun) token() string {
	b := l.survivors[0].Up()
	data, _, _ := l.store.Load(context.Background(), objectstore.OwnerName(b.Metadata([]string{}).ClusterID))
	return string(data)
}

func (l *lossRun) note(report client.RecoveryReport) {
	l.noteVerdicts(report)
	for _, p := range report.Partitions {
		if p.Topic == lossTopic {
			l.partitions[p.Partition].outcome = &p
		}
	}
}

// checkRecords writes new records, and reads all partitions from their beginning.
func (l *lossRun) checkRecords() error {
	if err := l.write(servedWithin); err != nil {
		return err
	}
	for i := range l.partitions {
		if err := l.readPartition(int32(i)); err != nil {
			return fmt.Errorf("partition %d: %w", i, err)
		}
	}
	return nil
}

// readAll reads a partition from its beginning up to the last record that was written.
func (l *lossRun) readAll(partition int32) (all []*client.Record, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	k, err := l.client.NewConsumer()
	if err != nil {
		return nil, err
	}
	defer func() { _ = k.Close() }()
	if err := k.Assign(client.Assignment{Topic: lossTopic, Partition: partition, Start: client.Earliest()}); err != nil {
		return nil, err
	}
	for len(all) == 0 || numberOf(all[len(all)-1]) < l.partitions[partition].written {
		records, err := k.Poll(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, records...)
	}
	return all, nil
}

func numberOf(rec *client.Record) int {
	number, _ := strconv.Atoi(string(rec.Value))
	return number
}

func (l *lossRun) readPartition(partition int32) error {
	records, err := l.readAll(partition)
	if err != nil {
		return err
	}
	p, found, last, epoch := &l.partitions[partition], 0, 0, int32(0)
	for _, rec := range records {
		number := numberOf(rec)
		want, acked := p.acked[rec.Offset]
		if number <= last || acked && number != want {
			return fmt.Errorf("offset %d has record %d after %d; acknowledged: %v", rec.Offset, number, last, p.acked)
		}
		if acked {
			found++
		}
		last, epoch = number, rec.LeaderEpoch
	}
	if found != len(p.acked) {
		return fmt.Errorf("read %d of the acknowledged records %v", found, p.acked)
	}
	if forced := p.outcome != nil; forced != (epoch > 10_000) {
		return fmt.Errorf("the leader epoch is %d, and the report says %+v", epoch, p.outcome)
	}
	l.checked("records after a recovery", found)
	return nil
}

func (l *lossRun) checkNewTopic() error {
	ctx, cancel := context.WithTimeout(context.Background(), servedWithin)
	defer cancel()
	if _, err := l.client.Admin().CreateTopic(ctx, client.TopicSpec{Name: "new", Partitions: 1}); err != nil {
		return err
	}
	producer, err := l.client.NewProducer()
	if err != nil {
		return err
	}
	return errors.Join(producer.Produce(ctx, &client.Record{Topic: "new"}), producer.Close(ctx))
}

// returnLost starts the lost brokers together, so that they could form a majority.
func (l *lossRun) returnLost() error {
	if l.ReplaceFirst {
		return nil
	}
	before := l.lostDirs()
	l.startAll(l.lost...)
	for _, n := range l.lost {
		if err := n.Await(readyWithin); !errors.Is(err, metadata.ErrDeclaredLost) {
			return fmt.Errorf("lost broker %d has returned: %v", n.ID, err)
		}
	}
	_ = sleep(context.Background(), 5*time.Second) // as if nothing ended their processes
	for _, n := range l.lost {
		if n.serving() != nil {
			return fmt.Errorf("lost broker %d serves", n.ID)
		}
		n.Kill(false)
		if err := n.Start(); !errors.Is(err, metadata.ErrDeclaredLost) {
			return fmt.Errorf("lost broker %d starts again: %v", n.ID, err)
		}
	}
	if after := l.lostDirs(); !slices.Equal(before, after) {
		return fmt.Errorf("the lost brokers had the replicas %v, and have %v", before, after)
	}
	return nil
}

func (l *lossRun) lostDirs() (names []string) {
	for _, n := range l.lost {
		dirs, _ := n.Disk().mem.ReadDir(filepath.Join(dataDir, "partitions"))
		for _, d := range dirs {
			names = append(names, d.Name)
		}
	}
	return names
}

// replace starts the lost brokers that are down with empty disks.
func (l *lossRun) replace() error {
	for _, n := range l.lost {
		n.Wipe(l.rng)
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// awaitRepair waits for a status without problems, and for three replicas of each partition with the same records.
func (l *lossRun) awaitRepair() error {
	return poll(healthyWithin, func(ctx context.Context) error {
		s, err := l.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		if len(s.Problems) > 0 || len(s.Brokers) != len(l.c.Members()) {
			return fmt.Errorf("brokers %v, problems %v", s.Brokers, s.Problems)
		}
		t, err := l.client.Admin().DescribeTopic(ctx, lossTopic)
		for _, p := range t.Partitions {
			if len(p.Voters) != 3 {
				return fmt.Errorf("partition %d has the voters %v", p.Partition, p.Voters)
			}
			err = errors.Join(err, l.sameReplicas(api.TopicPartition{Topic: lossTopic, Partition: p.Partition}))
		}
		return err
	})
}
