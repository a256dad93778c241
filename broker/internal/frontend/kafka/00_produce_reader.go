package kafka

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceReader decodes the fields of a produce request as they arrive, from version 3 on. After an error, it reads
// nothing more and returns zero values.
type produceReader struct {
	fill    func([]byte) error
	left    int // bytes of the request
	version int16
	err     error
}

var errProduceLength = fmt.Errorf("%w: Produce: invalid array or field length", errMalformed)

func (r *produceReader) fail(err error) { r.err = cmp.Or(r.err, err) }

func (r *produceReader) flexible() bool { return r.version >= 9 }

func (r *produceReader) read(b []byte) []byte {
	if len(b) > r.left {
		r.fail(errProduceLength)
	}
	if r.err == nil {
		r.left -= len(b)
		r.err = r.fill(b)
	}
	return b
}

func (r *produceReader) skip(n int) {
	for buffer := make([]byte, min(n, 32<<10)); n > 0 && r.err == nil; n -= len(buffer) {
		r.read(buffer[:min(n, len(buffer))])
	}
}

// integer reads a signed number of 2 or 4 bytes.
func (r *produceReader) integer(width int) int {
	b := r.read(make([]byte, width))
	if width == 2 {
		return int(int16(binary.BigEndian.Uint16(b)))
	}
	return int(int32(binary.BigEndian.Uint32(b)))
}

// ReadByte implements io.ByteReader.
func (r *produceReader) ReadByte() (byte, error) {
	b := r.read(make([]byte, 1))
	return b[0], r.err
}

func (r *produceReader) uvarint() int {
	n, err := binary.ReadUvarint(r)
	if err != nil || n > math.MaxInt32 {
		r.fail(errProduceLength)
		return 0
	}
	return int(n)
}

// length reads the length of a string, an array or bytes, which is negative for null. It has width bytes in the
// versions that are not flexible.
func (r *produceReader) length(width int) (n int) {
	if r.flexible() {
		n = r.uvarint() - 1
	} else {
		n = r.integer(width)
	}
	if n > r.left || width == 2 && n > math.MaxInt16 {
		r.fail(errProduceLength)
		return 0
	}
	return n
}

func (r *produceReader) text(length int) *string {
	if length < 0 {
		return nil
	}
	return text(string(r.read(make([]byte, length))))
}

// tagsMax bounds the tagged fields in one place. Produce defines none.
const tagsMax = 64

func (r *produceReader) tags() {
	if !r.flexible() {
		return
	}
	n := r.uvarint()
	if n > tagsMax {
		r.fail(errProduceLength)
	}
	for ; n > 0 && r.err == nil; n-- {
		r.uvarint()
		r.skip(r.uvarint())
	}
}

// clientID reads what header.parseClient does.
func (r *produceReader) clientID() string {
	id := orEmpty(r.text(r.integer(2)))
	r.tags()
	return strings.Clone(id[:min(len(id), clientIDMax)])
}

// request reads the fields before the topics.
func (r *produceReader) request() kmsg.ProduceRequest {
	return kmsg.ProduceRequest{Version: r.version, TransactionID: r.text(r.length(2)), Acks: int16(r.integer(2)),
		TimeoutMillis: int32(r.integer(4))}
}

// topic reads the field before a topic's partitions.
func (r *produceReader) topic() (t kmsg.ProduceRequestTopic) {
	if r.version >= 13 {
		r.read(t.TopicID[:])
	} else {
		t.Topic = orEmpty(r.text(r.length(2)))
	}
	return t
}
