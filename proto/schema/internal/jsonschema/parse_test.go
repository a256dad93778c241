package jsonschema

import (
	"errors"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/proto/schema/internal/format"
)

func TestCompilingHasADeadline(t *testing.T) {
	for _, draft := range []string{"draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12"} {
		s, err := Parse(`{"$schema":"https://json-schema.org/`+draft+`/schema","type":"string"}`, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.compile(-time.Second); !errors.Is(err, format.ErrTooComplex) {
			t.Errorf("%s: %v", draft, err)
		}
	}
}
