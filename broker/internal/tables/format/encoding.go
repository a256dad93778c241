package format

import (
	"encoding/json"
	"errors"
	"fmt"
)

const (
	// MetadataBytesMax limits the size of a metadata file.
	MetadataBytesMax = 32 << 20
	// nestingMax limits the depth of a metadata file's JSON, in which each struct takes three levels. iceberg-go parses
	// a type once for each type around it.
	nestingMax = 400
	// elementsMax limits the elements of all lists, each of which may become a struct however short it is. Fields,
	// snapshots and entries of logs take more than 32 bytes, so a valid file reaches MetadataBytesMax first.
	elementsMax = MetadataBytesMax / 32
	// noSnapshot is the current-snapshot-id of an empty table. Some writers leave the field out, or write null.
	noSnapshot = -1
)

// ErrUnsupported means that a table has another format version than 2. No retry helps.
var ErrUnsupported = errors.New("the table's format is not supported")

type plainMetadata Metadata // without the methods

type metadataFile struct {
	plainMetadata
	CurrentSnapshotID *int64 `json:"current-snapshot-id"`
}

// ParseMetadata reads a metadata file. It ignores unknown fields.
func ParseMetadata(data json.RawMessage) (*Metadata, error) {
	m, err := parseMetadata(data)
	if err != nil {
		return nil, fmt.Errorf("reading the table's metadata: %w", err)
	}
	return m, nil
}

func parseMetadata(data []byte) (*Metadata, error) {
	if err := checkLimits(data); err != nil {
		return nil, err
	}
	if err := checkVersion(data); err != nil {
		return nil, err
	}
	var file metadataFile
	if err := json.Unmarshal(data, &file); err != nil {
		return nil, err
	}
	m := (*Metadata)(&file.plainMetadata)
	m.fillDefaults()
	if id := file.CurrentSnapshotID; id != nil && *id != noSnapshot {
		main, ok := m.Refs[MainBranch]
		if !ok {
			m.Refs[MainBranch] = Ref{SnapshotID: *id, Type: Branch}
		} else if main.SnapshotID != *id {
			return nil, fmt.Errorf("the current snapshot is %d, but the head of main is %d", *id, main.SnapshotID)
		}
	}
	stored := m.LastPartitionID
	m.raiseCounters()
	m.partitionIDRaised = m.LastPartitionID != stored
	return m, m.validate()
}

// ParseIdentity reads only the UUID, the location and the properties, which all format versions store alike.
func ParseIdentity(data json.RawMessage) (*Metadata, error) {
	var file struct {
		UUID       string            `json:"table-uuid"`
		Location   string            `json:"location"`
		Properties map[string]string `json:"properties"`
	}
	if err := json.Unmarshal(data, &file); err != nil {
		return nil, fmt.Errorf("reading the table's metadata: %w", err)
	}
	if file.UUID == "" || file.Location == "" {
		return nil, errNoIdentity
	}
	return &Metadata{UUID: file.UUID, Location: file.Location, Properties: file.Properties}, nil
}

// checkVersion comes first, because the rest of another version's file may not parse.
func checkVersion(data []byte) error {
	var head struct {
		Version *int `json:"format-version"`
	}
	err := json.Unmarshal(data, &head)
	switch {
	case err != nil:
		return err
	case head.Version == nil:
		return errors.New("the format version is missing")
	case *head.Version != Version:
		return fmt.Errorf("%w: its version is %d, not %d", ErrUnsupported, *head.Version, Version)
	}
	return nil
}

func checkLimits(data []byte) error {
	if len(data) > MetadataBytesMax {
		return fmt.Errorf("the metadata exceeds the limit of %d MiB", MetadataBytesMax>>20)
	}
	var open []byte // the brackets and braces around the position
	elements, inString := 0, false
	for i := 0; i < len(data) && len(open) <= nestingMax; i++ {
		switch c := data[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case inString:
		case c == '{' || c == '[':
			open = append(open, c)
		case len(open) == 0:
		case c == '}' || c == ']':
			open = open[:len(open)-1]
		case c == ',' && open[len(open)-1] == '[':
			elements++
		}
	}
	if elements >= elementsMax {
		return fmt.Errorf("the lists of the metadata have more than %d elements", elementsMax)
	}
	if len(open) > nestingMax {
		return fmt.Errorf("the metadata is nested more than %d levels deep", nestingMax)
	}
	return nil
}

// fillDefaults replaces what is absent, also because readers refuse null for a list or a map.
func (m *Metadata) fillDefaults() {
	if m.Properties == nil {
		m.Properties = map[string]string{}
	}
	if m.Refs == nil {
		m.Refs = map[string]Ref{}
	}
	if len(m.SortOrders) == 0 {
		m.SortOrders, m.DefaultSortOrderID = []SortOrder{{Fields: []SortField{}}}, 0
	}
	m.Snapshots = orEmpty(m.Snapshots)
	m.SnapshotLog = orEmpty(m.SnapshotLog)
	m.MetadataLog = orEmpty(m.MetadataLog)
}

func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// MarshalJSON returns the content of a metadata file.
func (m Metadata) MarshalJSON() ([]byte, error) {
	m.fillDefaults()
	current := int64(noSnapshot)
	if main, ok := m.Refs[MainBranch]; ok {
		current = main.SnapshotID
	}
	return json.Marshal(metadataFile{plainMetadata(m), &current})
}

// UnmarshalJSON is ParseMetadata.
func (m *Metadata) UnmarshalJSON(data []byte) error {
	parsed, err := ParseMetadata(data)
	if err == nil {
		*m = *parsed
	}
	return err
}

// Encode returns the content of a metadata file. It fails beyond the limits of ParseMetadata.
func (m *Metadata) Encode() ([]byte, error) {
	data, err := m.MarshalJSON()
	if err == nil {
		err = checkLimits(data)
	}
	if err != nil {
		return nil, fmt.Errorf("writing the table's metadata: %w", err)
	}
	return data, nil
}
