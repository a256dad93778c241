package metadata

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// restorePartBytes is the size above which a RestoreCluster is split.
const restorePartBytes = 2 << 20

// restorePart is a piece of an encoded RestoreCluster. The last piece applies the whole command. The first discards the
// pieces of an earlier attempt, so a new controller can start again.
type restorePart struct {
	Attempt string `json:"attempt"`
	Number  int    `json:"number"`
	Count   int    `json:"count"`
	Data    []byte `json:"data"`
}

// stagedRestore holds the pieces that have been committed.
type stagedRestore struct {
	Attempt string   `json:"attempt"`
	Parts   [][]byte `json:"parts"`
}

// Split returns commands that fit into log entries and, proposed in order, have the effect of c.
func (c *RestoreCluster) Split() ([]Command, error) {
	data, err := json.Marshal(c)
	if err != nil || len(data) <= restorePartBytes {
		return []Command{c}, err
	}
	return splitRestore(data, restorePartBytes), nil
}

func splitRestore(data []byte, size int) (commands []Command) {
	attempt, parts := randomName(), slices.Collect(slices.Chunk(data, size))
	for i, part := range parts {
		commands = append(commands, &restorePart{Attempt: attempt, Number: i, Count: len(parts), Data: part})
	}
	return commands
}

func (*restorePart) kind() string       { return "restore-part" }
func (*restorePart) check(*State) error { return nil }

func (c *restorePart) apply(ch *change) (Result, error) {
	if !ch.s.AwaitsRestore() {
		return Result{Skipped: 1}, nil
	}
	var parts [][]byte
	if staged := ch.s.Restored.Staged; staged != nil && staged.Attempt == c.Attempt {
		parts = slices.Clone(staged.Parts)
	}
	if c.Number != len(parts) {
		return Result{}, api.Errorf(api.CodeControllerNotAvailable, "another controller has restarted the restore")
	}
	if parts = append(parts, c.Data); len(parts) < c.Count {
		ch.s.Restored, ch.dirty = &Restored{Staged: &stagedRestore{c.Attempt, parts}}, true
		return Result{}, nil
	}
	var whole RestoreCluster
	if err := json.Unmarshal(bytes.Join(parts, nil), &whole); err != nil {
		return Result{}, api.Errorf(api.CodeInvalidRequest, "the metadata to restore is malformed: %v", err)
	}
	return whole.apply(ch)
}
