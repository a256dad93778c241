package stored

import (
	"encoding/binary"
	"math"

	"github.com/flotilla-log/flotilla/proto/record"
)

// TypeProperty is the property of a registered version that has its Pulsar type, such as AVRO.
const TypeProperty = "pulsar.type"

// SubjectVersion returns the version of the subject TOPIC-value with which a Pulsar producer has written a record.
// Pulsar counts versions from 0, and the registry from 1.
func SubjectVersion(r *record.Record) (version int32, ok bool) {
	v, _ := r.Header(schemaHeader)
	if len(v) != schemaVersionSize {
		return 0, false
	}
	number := binary.BigEndian.Uint64(v)
	return int32(number) + 1, number < math.MaxInt32
}
