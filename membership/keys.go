package membership

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// SetKeys changes the keys of the gossip while it goes on. The first encrypts what this broker sends; messages under
// any of them are understood. To take a new key into use, all brokers get it as their second one, then as their first
// one, and then lose the old one.
func (m *Membership) SetKeys(keys [][]byte) error {
	if m.keys == nil || len(keys) == 0 {
		return errors.New("membership: enabling or disabling gossip encryption requires a restart")
	}
	for _, k := range keys {
		if err := m.keys.AddKey(k); err != nil {
			return fmt.Errorf("membership: keys: %w", err)
		}
	}
	if err := m.keys.UseKey(keys[0]); err != nil {
		return fmt.Errorf("membership: keys: %w", err)
	}
	for _, old := range slices.Clone(m.keys.GetKeys()) {
		if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, old) }) {
			continue
		}
		// memberlist's RemoveKey shifts the keys in a list that its readers may be going through. UseKey gives them a
		// new list just before.
		if err := errors.Join(m.keys.UseKey(keys[0]), m.keys.RemoveKey(old)); err != nil {
			return fmt.Errorf("membership: keys: %w", err)
		}
	}
	return nil
}
