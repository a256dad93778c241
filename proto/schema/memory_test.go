package schema

import (
	"fmt"
	"strings"
	"testing"
)

// Registries may have stored such a schema, so it must parse.
func TestSmallTextReportsItsMemory(t *testing.T) {
	s := mustParse(t, JSON, fmt.Sprintf(`{"pattern":%q}`, strings.Repeat(`\pL{900}`, 20)))
	if got := s.MemoryBytes(); got < 64<<20 {
		t.Errorf("18,000 character classes are estimated at %d bytes", got)
	}
}
