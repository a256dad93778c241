package recordcmd

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/replay"
)

func TestAnUnrelatedSchemaIsNoEdit(t *testing.T) {
	for stored, want := range map[string]struct{ warned, refused bool }{
		`{"n":1}`: {}, `{"n":2}`: {refused: true}, `{"age":1}`: {warned: true}, `{}`: {warned: true},
	} {
		var warnings strings.Builder
		s := importSource{pieces: &pieceReader{warnings: &warnings}, warned: map[string]bool{},
			decode: func(*client.Record, []byte, string, bool) *decodedPart { return &decodedPart{Data: []byte(stored)} }}
		err := s.checkDecoded(&client.Record{}, &replay.Imported{ValueDecoded: &replay.Decoded{Data: []byte(`{"n":1}`)}})
		if (err != nil) != want.refused || (warnings.Len() > 0) != want.warned {
			t.Errorf("bytes that decode as %s give %v and %q, want %+v", stored, err, &warnings, want)
		}
	}
}
