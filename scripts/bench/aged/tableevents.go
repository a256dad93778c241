package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
)

const (
	recordBytes = 1024 // also in the rows counts and tiering
	// A record has an ID, a time, and groups of fields. Each has a long, a double, one of 100 labels, and free text.
	fieldGroups = 5
	// corpusBytes is far more than a compressor's window, so that texts do not repeat within it.
	corpusBytes = 64 << 20
)

func schemaText() string {
	var text strings.Builder
	text.WriteString(`{"type": "record", "name": "Event", "fields": [{"name": "id", "type": "long"},
		{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}}`)
	for i := range fieldGroups {
		fmt.Fprintf(&text, `, {"name": "count%[1]d", "type": "long"}, {"name": "price%[1]d", "type": "double"},
			{"name": "label%[1]d", "type": "string"}, {"name": "text%[1]d", "type": "string"}`, i)
	}
	return text.String() + "]}"
}

// newCorpus returns text with a vocabulary of 4,096 random words.
func newCorpus() []byte {
	random, words := rand.New(rand.NewPCG(1, 0)), make([][]byte, 4096)
	for i := range words {
		for range 3 + random.IntN(7) {
			words[i] = append(words[i], byte('a'+random.IntN(26)))
		}
		words[i] = append(words[i], ' ')
	}
	text := make([]byte, 0, corpusBytes+16)
	for len(text) < corpusBytes {
		text = append(text, words[random.IntN(len(words))]...)
	}
	return text
}

// events makes values that all differ. It encodes them itself, so that the producer takes little CPU time.
type events struct {
	schemaID int32
	corpus   []byte
	random   *rand.Rand
	count    int64
}

// next returns a value of recordBytes, with its schema ID.
func (e *events) next() []byte {
	e.count++
	value := schemaid.Append(make([]byte, 0, recordBytes), schemaid.ID{Number: e.schemaID}, nil)
	value = binary.AppendVarint(value, e.count) // Go's signed varints are Avro's
	value = binary.AppendVarint(value, time.Now().UnixMilli())
	for left := fieldGroups; left > 0; left-- {
		end := len(value) + (recordBytes-len(value))/left
		value = binary.AppendVarint(value, e.random.Int64N(1e6))
		value = binary.LittleEndian.AppendUint64(value, math.Float64bits(float64(e.random.IntN(1e5))/100))
		value = appendString(value, e.corpus[8*e.random.IntN(100):][:8])
		const lengthBytes = 2 // of a text of 64 to 8,191 bytes
		value = appendString(value, e.corpus[e.random.IntN(corpusBytes-recordBytes):][:end-len(value)-lengthBytes])
	}
	return value
}

func appendString(dst, text []byte) []byte {
	return append(binary.AppendVarint(dst, int64(len(text))), text...)
}
