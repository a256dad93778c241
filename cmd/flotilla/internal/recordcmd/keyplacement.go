package recordcmd

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/record/keyhash"
	"github.com/flotilla-log/flotilla/proto/replay"
)

const (
	// partitionerAuto is the hash of the topic's key index, or else murmur2.
	partitionerAuto = "auto"
	// keyCheckTimeout bounds the check of where keys are. A command that has finished waits for the check only until
	// keyCheckWait after its start.
	keyCheckTimeout, keyCheckWait = 30 * time.Second, time.Second
)

func (o *ProduceOptions) namesHash() bool {
	return o.partitioner != "" && o.partitioner != partitionerAuto
}

// hashesKeys is false if the flags or a key index choose the partition.
func (o *ProduceOptions) hashesKeys() bool {
	return o.Partition < 0 && !o.imports.keepPartitions && o.ifLast.text == ""
}

func (o *ProduceOptions) validatePartitioner() error {
	switch {
	case !o.namesHash():
		return nil
	case !slices.Contains([]string{keyhash.Murmur2, keyhash.CRC32, keyhash.FNV1a}, o.partitioner):
		return cli.UsageErrorf("--partitioner %q: use murmur2, crc32, fnv1a or auto", o.partitioner)
	case !o.hashesKeys():
		return cli.UsageErrorf("--partitioner cannot be combined with --partition, --keep-partitions or --if-last-offset")
	}
	return nil
}

// byHash is client.ByKey with another hash for keys.
func byHash(hash string) client.Partitioner {
	keyless := client.ByKey()
	return client.PartitionerFunc(func(r *client.Record, partitions int32) int32 {
		if r.Key == nil {
			return keyless.Partition(r, partitions)
		}
		return keyhash.Partition(hash, r.Key, partitions)
	})
}

// keyPlacement warns if produce sends keys to other partitions than those that have them.
type keyPlacement struct {
	topic   client.TopicDescription // from before the first record, so that the check does not see the command's own
	hash    string
	inDoubt bool // other producers may have chosen other partitions
}

func (o *ProduceOptions) placementIn(t client.TopicDescription, settings map[string]string) (*keyPlacement, error) {
	rule := settings["key.index.partitioner"]
	hasChoice := len(t.Partitions) > 1
	enforced := hasChoice && settings["key.index"] == "true" && rule != keyhash.Manual
	if enforced && o.namesHash() && o.partitioner != rule {
		return nil, cli.UsageErrorf("--partitioner %s contradicts the topic's key.index.partitioner=%s", o.partitioner, rule)
	}
	hashes := o.partitioner != "" && o.hashesKeys()
	return &keyPlacement{topic: t, hash: o.partitioner, inDoubt: hashes && hasChoice && !enforced}, nil
}

// moveWarning needs no read, because an export says where its keys were.
func (p *keyPlacement) moveWarning(in *replay.Imported) string {
	if !p.inDoubt {
		return ""
	}
	return in.MoveWarning(p.topic.Topic, keyhash.Partition(p.hash, in.Record.Key, int32(len(p.topic.Partitions))))
}

// keySampler is the part of client.Admin that the check needs.
type keySampler interface {
	ExplainAccess(context.Context, client.AccessQuestion) (client.AccessExplanation, error)
	SampleKeys(context.Context, client.TopicDescription) replay.KeySample
}

// watch prepares a check in the background, so that no record waits for it. The first call of start begins the check.
// finish ends it, and waits for its goroutine.
func (p *keyPlacement) watch(ctx context.Context, admin keySampler, warnings io.Writer) (start, finish func()) {
	hasRecords := func(d client.PartitionDescription) bool { return d.HighWatermark > d.LogStartOffset }
	if !p.inDoubt || !slices.ContainsFunc(p.topic.Partitions, hasRecords) {
		return func() {}, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var once sync.Once
	var wg sync.WaitGroup
	var started time.Time
	begin := func() {
		started = time.Now()
		wg.Go(func() { p.check(ctx, admin, warnings) })
	}
	return func() { once.Do(begin) }, func() {
		defer cancel()
		once.Do(func() {})
		timer := time.AfterFunc(time.Until(started.Add(keyCheckWait)), cancel)
		defer timer.Stop()
		wg.Wait()
	}
}

// check asks for the permission first, because a refused read would be a denial in the audit log.
func (p *keyPlacement) check(ctx context.Context, admin keySampler, warnings io.Writer) {
	ctx, cancel := context.WithTimeout(ctx, keyCheckTimeout)
	defer cancel()
	access, err := admin.ExplainAccess(ctx,
		client.AccessQuestion{Operation: "read", Resource: "topic", Name: p.topic.Topic})
	if err != nil || !access.Allowed {
		return
	}
	warning, better := admin.SampleKeys(ctx, p.topic).Check(p.hash)
	if better != "" {
		warning += ": use --partitioner " + better
	}
	if warning != "" {
		cli.Printf(warnings, "warning: %s\n", warning)
	}
}
