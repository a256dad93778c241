package scalesim

import (
	"time"

	"github.com/hashicorp/raft"
)

// logSyncs is the syncs per batch of metadata entries: two bbolt transactions, for the entries and the seal.
const logSyncs = 4

// metadataLog is a host's metadata log. The logs of all hosts share the data of their entries.
type metadataLog struct {
	raft.LogStore
	h *host
}

func (l metadataLog) StoreLogs(logs []*raft.Log) error {
	c := l.h.c
	stored := make([]*raft.Log, len(logs))
	for i, e := range logs {
		stored[i] = new(*e)
		data, _ := c.entries.LoadOrStore([2]uint64{e.Index, e.Term}, e.Data)
		stored[i].Data = data.([]byte)
	}
	l.h.writes.Add(1)
	l.h.compute(c.costs.LogWrite)
	time.Sleep(logSyncs * c.hardware.Sync)
	return l.LogStore.StoreLogs(stored)
}

func (metadataLog) Close() error { return nil }

// votes is a host's store of the metadata group's term and vote.
type votes struct {
	raft.StableStore
	sync time.Duration
}

func (v votes) SetUint64(key []byte, value uint64) error {
	time.Sleep(v.sync)
	return v.StableStore.SetUint64(key, value)
}
