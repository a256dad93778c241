package migrate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/broker/metadata/boltfile"
	"github.com/flotilla-log/flotilla/partition/stable"
	"github.com/flotilla-log/flotilla/partition/transport"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// stable.db is a bbolt file. In the buckets "conf" (terms and votes) and "markers", a key is the Raft group's ID (u64,
// big-endian) followed by a name. A value is:
//
//	u32le  CRC-32C of the bucket's name, a zero byte and the key
//	u32le  CRC-32C of the same, and the content
//	       the content
//
// The bucket "flotilla" has two values, each followed by its CRC-32C: "format" is 2 (u16, big-endian), and "sum" is the
// number of values and the sum of their second CRCs (two u64le).
const (
	raftBucket   = "conf"
	markerBucket = "markers"
	headerBucket = "flotilla"
	groupIDSize  = 8
	checksSize   = 8

	stableBytesMax = 1 << 30 // the first release has the same limit
)

var le = binary.LittleEndian

// votes is the content of stable.db.
type votes struct {
	values []stable.Value
	// corrupt lists the groups with a corrupt value. All their values are left out, so the broker quarantines their
	// replicas.
	corrupt []transport.GroupID

	// The sums of the values' CRCs, as stored and as computed. They differ if a value, or its CRC, is corrupt.
	storedSum, computedSum uint64
}

func readVotes(fsys vfs.FS, path string) (*votes, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.NewSectionReader(f, 0, stableBytesMax))
	if err != nil {
		return nil, err
	}
	v, err := parseVotes(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", path, stable.ErrDamaged, err)
	}
	return v, nil
}

func parseVotes(data []byte) (*votes, error) {
	file, err := boltfile.Parse(data)
	if err != nil {
		return nil, err
	}
	v := &votes{}
	if len(file.Buckets) == 0 && file.TxID <= 1 { // the broker ended during its first start
		return v, nil
	}
	if !bytes.Equal(header(file, "format", 2), []byte{0, 2}) {
		return nil, errors.New("the format version is not 2")
	}
	for _, bucket := range []string{raftBucket, markerBucket} {
		for _, p := range file.Buckets[bucket] {
			if err := v.add(bucket, p); err != nil {
				return nil, err
			}
		}
	}
	total := header(file, "sum", 16)
	if total == nil || le.Uint64(total) != uint64(len(v.values)) ||
		le.Uint64(total[8:]) != v.storedSum && le.Uint64(total[8:]) != v.computedSum {
		return nil, errors.New("values are missing or out of date")
	}
	if slices.Contains(v.corrupt, metadata.Group) {
		return nil, errors.New("the term or vote of the metadata group is corrupt")
	}
	v.values = slices.DeleteFunc(v.values, func(x stable.Value) bool { return slices.Contains(v.corrupt, x.Group) })
	return v, nil
}

func (v *votes) add(bucket string, p boltfile.Pair) error {
	keyCRC := crc.Update(crc.Sum([]byte(bucket+"\x00")), p.Key)
	if len(p.Key) <= groupIDSize || len(p.Value) < checksSize || le.Uint32(p.Value) != keyCRC {
		return fmt.Errorf("a key in bucket %q is corrupt", bucket)
	}
	group, content := transport.GroupID(binary.BigEndian.Uint64(p.Key)), p.Value[checksSize:]
	stored, computed := le.Uint32(p.Value[4:]), crc.Update(keyCRC, content)
	if stored != computed {
		v.corrupt = append(v.corrupt, group)
	}
	v.storedSum += uint64(stored)
	v.computedSum += uint64(computed)
	v.values = append(v.values,
		stable.Value{Group: group, Key: string(p.Key[groupIDSize:]), Marker: bucket == markerBucket, Data: content})
	return nil
}

// header returns a value of the header bucket without its CRC, or nil if the value is missing or corrupt.
func header(file *boltfile.File, key string, size int) []byte {
	for _, p := range file.Buckets[headerBucket] {
		if string(p.Key) == key && len(p.Value) == size+4 && le.Uint32(p.Value[size:]) == crc.Sum(p.Value[:size]) {
			return p.Value[:size]
		}
	}
	return nil
}
