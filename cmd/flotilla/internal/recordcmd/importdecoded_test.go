package recordcmd

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/replay"
)

func TestADifferentDecodedFormWarns(t *testing.T) {
	for stored, want := range map[string]bool{`{"n":1}`: false, `{"n":2}`: true, `{"age":1}`: true, `{}`: true} {
		var warnings strings.Builder
		s := importSource{pieces: &pieceReader{warnings: &warnings}, warned: map[string]bool{},
			decode: func(*client.Record, []byte, string, bool) *decodedPart { return &decodedPart{Data: []byte(stored)} }}
		s.checkDecoded(&client.Record{}, &replay.Imported{ValueDecoded: &replay.Decoded{Data: []byte(`{"n":1}`)}})
		if strings.Contains(warnings.String(), "valueDecoded differs") != want {
			t.Errorf("bytes that decode as %s give %q, want a warning: %t", stored, &warnings, want)
		}
	}
}
