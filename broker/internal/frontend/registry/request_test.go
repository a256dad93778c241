package registry

import (
	"strings"
	"testing"
)

func TestDecodeNamesTheWrongField(t *testing.T) {
	for body, c := range map[string]struct {
		into any
		want string
	}{
		`{"compatibility":1}`:              {new(configUpdate), "compatibility: expected string, got number"},
		`{"normalize":"yes"}`:              {new(configUpdate), "normalize: expected bool, got string"},
		`{"references":[{"version":"1"}]}`: {new(document), "references.0.version: expected int32, got string"},
		`{"references":{}}`:                {new(document), "references: expected array, got object"},
	} {
		q := request{body: []byte(body)}
		if err := q.decode(c.into); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", body, err, c.want)
		}
	}
}
