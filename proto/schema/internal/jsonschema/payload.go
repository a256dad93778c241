package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"time"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

// maxSteps caps the steps for a large payload, because the library may keep an error for each.
const maxSteps = 2_000_000

// validator is a compiled schema that counts its steps. Combined schemas can otherwise take exponential time.
type validator struct {
	root   *lib.Schema
	memory int // estimated, in bytes
	steps  int
	start  time.Time
}

// abort is the panic that ends a validation early. The library has no other means of cancellation.
type abort struct{ err error }

// meter charges each use of s through its format check, which the library calls before it visits subschemas. This also
// makes "format" an annotation in every draft.
func (v *validator) meter(s *lib.Schema) {
	cost := 1 + len(inPlace(s)) + len(s.Required)/8
	s.Format = &lib.Format{Validate: func(value any) error {
		v.steps -= cost
		switch value := value.(type) {
		case []any:
			v.steps -= len(value)
		case map[string]any:
			v.steps -= len(value) * (1 + len(s.PatternProperties))
		}
		if v.steps < 0 || time.Since(v.start) > format.Timeout {
			panic(abort{format.ErrTooComplex})
		}
		return nil
	}}
}

func (v *validator) validate(value any, size int) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case abort:
			err = r.err
		default:
			panic(r)
		}
	}()
	v.steps, v.start = min(format.PayloadSteps(size), maxSteps), time.Now()
	err = v.root.Validate(value)
	if cause, ok := errors.AsType[*lib.ValidationError](err); ok {
		return deepest(cause)
	}
	return err
}

// deepest returns the cause that lies furthest inside the value. Among alternatives, that is the closest match.
func deepest(err *lib.ValidationError) *lib.ValidationError {
	best := err
	for i, cause := range err.Causes {
		if cause = deepest(cause); i == 0 || len(cause.InstanceLocation) > len(best.InstanceLocation) {
			best = cause
		}
	}
	return best
}

func decode(text []byte) (any, error) {
	if err := format.CheckJSON(text); err != nil {
		return nil, err
	}
	return lib.UnmarshalJSON(bytes.NewReader(text))
}

// Validate checks a JSON document.
func (s *Schema) Validate(payload []byte, _ []int) error {
	value, err := decode(payload)
	if err != nil {
		return err
	}
	return s.validate(value, len(payload))
}

// validate checks the value of a document that has the given size.
func (s *Schema) validate(value any, size int) (err error) {
	v := s.idle.Swap(nil)
	if v == nil {
		v, _ = s.spare.Get().(*validator)
	}
	if v == nil {
		if v, err = s.compile(format.Timeout); err != nil {
			return err
		}
	}
	err = v.validate(value, size)
	if !s.idle.CompareAndSwap(nil, v) {
		s.spare.Put(v)
	}
	return err
}

// ToJSON validates a document and removes its whitespace.
func (s *Schema) ToJSON(payload []byte, _ []int) ([]byte, error) {
	if err := s.Validate(payload, nil); err != nil {
		return nil, err
	}
	var compact bytes.Buffer
	err := json.Compact(&compact, payload)
	return compact.Bytes(), err
}

// FromJSON is the same as ToJSON.
func (s *Schema) FromJSON(text []byte, _ []int) ([]byte, error) { return s.ToJSON(text, nil) }
