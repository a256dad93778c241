package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
)

type snapshotID struct {
	ID int64 `json:"snapshot-id"`
}

// withReferencedSnapshots returns table metadata with only the snapshots that a branch or a tag names. All other fields
// stay as they are.
func withReferencedSnapshots(metadata json.RawMessage) (map[string]json.RawMessage, error) {
	var fields map[string]json.RawMessage
	var table struct {
		Current   int64                 `json:"current-snapshot-id"`
		Refs      map[string]snapshotID `json:"refs"`
		Snapshots []json.RawMessage     `json:"snapshots"`
	}
	if err := errors.Join(json.Unmarshal(metadata, &fields), json.Unmarshal(metadata, &table)); err != nil {
		return nil, fmt.Errorf("decode the table's metadata: %w", err)
	}
	if len(table.Snapshots) == 0 {
		return fields, nil
	}
	referenced := map[int64]bool{table.Current: true}
	for _, ref := range table.Refs {
		referenced[ref.ID] = true
	}
	kept := []json.RawMessage{}
	for _, snapshot := range table.Snapshots {
		var s snapshotID
		if err := json.Unmarshal(snapshot, &s); err != nil {
			return nil, fmt.Errorf("decode a snapshot of the table: %w", err)
		}
		if referenced[s.ID] {
			kept = append(kept, snapshot)
		}
	}
	var err error
	fields["snapshots"], err = json.Marshal(kept)
	return fields, err
}
