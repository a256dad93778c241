package record

import "fmt"

// Visitor sees the records of a batch while InspectEach parses them.
type Visitor interface {
	// Visit gets one record and its position in the batch. The bytes are valid only until it returns.
	Visit(index int32, key, value []byte, headers RawHeaders)
}

// RawHeaders is the encoded headers of a record. It is empty if the record has none.
type RawHeaders []byte

// Last returns the value of the last header with a key, or nil.
func (h RawHeaders) Last(key string) (found []byte) {
	for len(h) > 0 {
		name, rest, _ := cutBytes(h)
		value, rest, _ := cutBytes(rest)
		if h = rest; string(name) == key {
			found = value
		}
	}
	return found
}

// visit passes on a record that checkRecord has accepted.
func visit(v Visitor, index int32, body []byte) {
	_, _, b, _ := cutHead(body)
	key, b, _ := cutBytes(b)
	value, b, _ := cutBytes(b)
	_, b, _ = cutHeaderCount(b)
	v.Visit(index, key, value, b)
}

// Rejection says why a topic does not accept a record.
type Rejection struct {
	Index  int32 // in the batch, from 0
	Reason string
}

// RejectedError lists the records for which a batch was refused, in order. It wraps ErrInvalid.
type RejectedError struct{ Records []Rejection }

func (e *RejectedError) Error() string {
	if len(e.Records) == 0 {
		return ErrInvalid.Error()
	}
	s := fmt.Sprintf("%v: record %d: %s", ErrInvalid, e.Records[0].Index, e.Records[0].Reason)
	if more := len(e.Records) - 1; more > 0 {
		s += fmt.Sprintf(" (and %d more)", more)
	}
	return s
}

// Unwrap returns ErrInvalid.
func (e *RejectedError) Unwrap() error { return ErrInvalid }
