package metadata

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// A Fingerprint stands for the ID and the settings of a topic, or for the settings of a group. A command that carries
// one is skipped (Result.Skipped) if these have changed: what its proposer has checked may not hold any more. It needs
// feature.AsChecked.
type Fingerprint string

// Fingerprint returns that of the topic as it is.
func (t *Topic) Fingerprint() Fingerprint { return fingerprint(t.ID, t.Settings) }

// GroupFingerprint returns that of a group as it is.
func (s *State) GroupFingerprint(group string) Fingerprint {
	return fingerprint([16]byte{}, s.Group(group))
}

// fingerprint is computed by each replica when it applies a command, so it must never change.
func fingerprint(id [16]byte, settings map[string]string) Fingerprint {
	b := id[:]
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		b = fmt.Appendf(b, "%d:%s%d:%s", len(key), key, len(settings[key]), settings[key])
	}
	return Fingerprint(fmt.Sprintf("%.16x", sha256.Sum256(b)))
}
