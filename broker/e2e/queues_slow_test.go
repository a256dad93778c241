package e2e

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker"
	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/brokertest"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// slowSyncFS adds a delay to each sync of the files that it opens for writing.
type slowSyncFS struct {
	vfs.FS
	delay atomic.Int64
}

func (fs *slowSyncFS) Create(name string) (vfs.File, error)   { return fs.wrap(fs.FS.Create(name)) }
func (fs *slowSyncFS) OpenFile(name string) (vfs.File, error) { return fs.wrap(fs.FS.OpenFile(name)) }

func (fs *slowSyncFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return slowSyncFile{f, fs}, nil
}

type slowSyncFile struct {
	vfs.File
	fs *slowSyncFS
}

func (f slowSyncFile) Datasync() error {
	time.Sleep(time.Duration(f.fs.delay.Load()))
	return f.File.Datasync()
}

// TestSlowLeaderSettlesWhatItDelivers: each write of a queue's leader takes longer than the timeout of calls between
// brokers, and the worker is connected to another broker.
func TestSlowLeaderSettlesWhatItDelivers(t *testing.T) {
	t.Parallel()
	const callTimeout = 2 * time.Second
	disk := &slowSyncFS{FS: vfs.Unsynced(vfs.OS())}
	c := brokertest.Start(t, brokertest.Options{Tune: func(cfg *broker.Config) {
		cfg.Timing.CallTimeout = callTimeout
		cfg.Seams.FS = disk // has the journal
	}})
	c.CreateTopic("jobs", 1, 1, "queue", "true")
	ctx, cancel := c.Context()
	defer cancel()
	via := others(c, c.Leader("jobs", 0))[0]
	sent, err := c.Broker(via).SendMessages(ctx, "jobs", []api.Message{{Value: []byte("job")}})
	if err != nil || sent[0].Err != nil {
		t.Fatal(sent, err)
	}
	disk.delay.Store(int64(callTimeout * 11 / 10))
	defer disk.delay.Store(0)
	got := receive(t, c, via, 1, brokertest.Patience, time.Hour)
	if len(got) != 1 {
		t.Fatalf("got %d messages", len(got))
	}
	settle(t, c, via, got, api.Settlement{Verb: api.SettleAccept})
}
