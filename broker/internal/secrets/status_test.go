package secrets

import (
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/metadata"
)

func TestStatusNamesTheOldKeyUntilARotationIsDone(t *testing.T) {
	unchanged := keysOf{IDs: []string{"old"}, broker: 1, answered: true}
	rotated := keysOf{IDs: []string{"new", "old"}, broker: 1, answered: true}
	for name, c := range map[string]struct {
		keyID   string
		brokers []keysOf
		named   bool
	}{
		"no rotation":                {"old", []keysOf{unchanged, {broker: 2}}, false},
		"a broker is down":           {"old", []keysOf{rotated, {broker: 2}}, true},
		"the controller has not run": {"old", []keysOf{rotated}, true},
		"done":                       {"new", []keysOf{rotated}, false},
	} {
		r := report{keyID: c.keyID, brokers: c.brokers,
			byKey: map[string][]metadata.Secret{c.keyID: {{User: "ada", Sealed: true, KeyID: c.keyID}}}}
		if got := strings.Join(r.pending(true), "\n"); strings.Contains(got, "under key old") != c.named {
			t.Errorf("%s: the warnings are %q", name, got)
		}
	}
}
