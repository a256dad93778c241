package partition

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/record/crc"
	"github.com/flotilla-log/flotilla/proto/record/recordtest"
)

// TestLinkedLZ4IsCompressedAnew: kafkajs sends such frames with lz4js, and Java's client cannot read them.
func TestLinkedLZ4IsCompressedAnew(t *testing.T) {
	want := recordtest.Batch(5, 300, recordtest.Compression(record.LZ4))
	linked := bytes.Clone(want)
	copy(linked[record.HeaderSize+4:], []byte{0x40, 0x40, 0xc0}) // the frame's flags, block size and checksum
	binary.BigEndian.PutUint32(linked[17:], crc.Sum(linked[21:]))
	c := newCluster(t, 1)
	c.mustAppend(linked)
	if got := readAll(t, c.leader().rep); !bytes.Equal(got[17:], want[17:]) {
		t.Errorf("the stored frame begins with % x", got[record.HeaderSize:][:7])
	}
	if !reflect.DeepEqual(records(t, c.leader().rep), recordtest.Records(want)) {
		t.Error("the records differ")
	}
}
