package recordschemas

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

const (
	anySize         = -1
	microsPerMilli  = int64(time.Millisecond / time.Microsecond)
	microsPerSecond = int64(time.Second / time.Microsecond)
	microsPerDay    = int64(24 * time.Hour / time.Microsecond)
)

// primitives has the decoders of Pulsar's types without a definition. Numbers are big-endian, as Java writes them.
// DATE and TIME are Java's classes of those names, which hold an instant.
var primitives = map[string]*primitive{
	"NONE":            {typed.Type{Kind: typed.Binary}, anySize, readBytes},
	"BYTES":           {typed.Type{Kind: typed.Binary}, anySize, readBytes},
	"STRING":          {typed.Type{Kind: typed.String}, anySize, readText},
	"BOOLEAN":         {typed.Type{Kind: typed.Bool}, 1, readBool},
	"INT8":            {typed.Type{Kind: typed.Int}, 1, readInteger},
	"INT16":           {typed.Type{Kind: typed.Int}, 2, readInteger},
	"INT32":           {typed.Type{Kind: typed.Int}, 4, readInteger},
	"INT64":           {typed.Type{Kind: typed.Long}, 8, readInteger},
	"FLOAT":           {typed.Type{Kind: typed.Float}, 4, readFloat},
	"DOUBLE":          {typed.Type{Kind: typed.Double}, 8, readDouble},
	"DATE":            {typed.Type{Kind: typed.TimestampTZ}, 8, readMillis},
	"TIME":            {typed.Type{Kind: typed.TimestampTZ}, 8, readMillis},
	"TIMESTAMP":       {typed.Type{Kind: typed.TimestampTZ}, 8, readMillis},
	"INSTANT":         {typed.Type{Kind: typed.TimestampTZ}, 12, readInstant},
	"LOCAL_DATE":      {typed.Type{Kind: typed.Date}, 8, readLocalDate},
	"LOCAL_TIME":      {typed.Type{Kind: typed.Time}, 8, readLocalTime},
	"LOCAL_DATE_TIME": {typed.Type{Kind: typed.Timestamp}, 16, readLocalDateTime},
}

var (
	errNotText   = fmt.Errorf("%w: the text is not UTF-8", schema.ErrPayload)
	errTimeRange = fmt.Errorf("%w: the date or time is out of range", schema.ErrPayload)
)

// primitive is a decoder without state.
type primitive struct {
	typ  typed.Type
	size int
	read func(payload []byte) (typed.Value, error)
}

func (p *primitive) Type() *typed.Type { return &p.typ }

func (p *primitive) Decode(payload []byte) (typed.Value, error) {
	if p.size != anySize && len(payload) != p.size {
		return typed.Value{}, fmt.Errorf("%w: its size is %d, and that of its Pulsar type is %d",
			schema.ErrPayload, len(payload), p.size)
	}
	return p.read(payload)
}

// signed reads an integer of 1 to 8 bytes.
func signed(b []byte) int64 {
	n := int64(int8(b[0]))
	for _, next := range b[1:] {
		n = n<<8 | int64(next)
	}
	return n
}

func readBytes(b []byte) (typed.Value, error) { return typed.Value{Bytes: b}, nil }

func readText(b []byte) (typed.Value, error) {
	if !utf8.Valid(b) {
		return typed.Value{}, errNotText
	}
	return typed.Value{Bytes: b}, nil
}

func readBool(b []byte) (typed.Value, error) { return typed.Value{Int: int64(min(b[0], 1))}, nil }

func readInteger(b []byte) (typed.Value, error) { return typed.Value{Int: signed(b)}, nil }

func readFloat(b []byte) (typed.Value, error) {
	return typed.Value{Float: float64(math.Float32frombits(binary.BigEndian.Uint32(b)))}, nil
}

func readDouble(b []byte) (typed.Value, error) {
	return typed.Value{Float: math.Float64frombits(binary.BigEndian.Uint64(b))}, nil
}

// readMillis reads milliseconds since the epoch.
func readMillis(b []byte) (typed.Value, error) { return micros(signed(b), microsPerMilli, 0) }

// readInstant reads seconds since the epoch, and nanoseconds.
func readInstant(b []byte) (typed.Value, error) {
	return micros(signed(b[:8]), microsPerSecond, signed(b[8:]))
}

// readLocalDate reads days since the epoch.
func readLocalDate(b []byte) (typed.Value, error) {
	days := signed(b)
	if days < math.MinInt32 || days > math.MaxInt32 {
		return typed.Value{}, errTimeRange
	}
	return typed.Value{Int: days}, nil
}

// readLocalTime reads nanoseconds since midnight.
func readLocalTime(b []byte) (typed.Value, error) { return micros(0, microsPerDay, signed(b)) }

// readLocalDateTime reads days since the epoch, and nanoseconds since midnight.
func readLocalDateTime(b []byte) (typed.Value, error) {
	return micros(signed(b[:8]), microsPerDay, signed(b[8:]))
}

// micros adds nanos, which must be less than one unit, to count units. It rounds down, and keeps the remaining
// nanoseconds in Float.
func micros(count, unitMicros, nanos int64) (typed.Value, error) {
	rest := time.Duration(nanos).Microseconds()
	if nanos < 0 || rest >= unitMicros || count < math.MinInt64/unitMicros || count > (math.MaxInt64-rest)/unitMicros {
		return typed.Value{}, errTimeRange
	}
	return typed.Value{Int: count*unitMicros + rest, Float: float64(nanos % 1e3)}, nil
}
