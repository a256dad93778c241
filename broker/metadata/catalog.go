package metadata

import (
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// A State has the catalog at every feature level, and its settings always include those that present catalog objects.
// So readers and fingerprints do not depend on the level. Snapshots do: they store the settings below feature.Catalog,
// and the objects from that level on.

// writeObjects updates the objects of an owner that has these settings after the command.
func (ch *change) writeObjects(owner catalog.Owner, set map[string]string, writes []catalog.Write) (err error) {
	version := ch.index
	if ch.s.Level < feature.Catalog {
		version = catalog.Migrated // snapshots cannot store versions yet
	}
	ch.s.Catalog = ch.s.Catalog.WithSettings(owner, version, set)
	if len(writes) > 0 {
		ch.s.Catalog, err = ch.s.Catalog.Apply(owner, version, writes)
		ch.dirty = true
	}
	return err
}

// writeGroupObjects is writeObjects for a group, whose objects are deleted with its last setting.
func (ch *change) writeGroupObjects(group string, set map[string]string, writes []catalog.Write) error {
	if err := ch.writeObjects(catalog.Group(group), set, writes); err != nil || len(set) > 0 {
		return err
	}
	for _, w := range writes {
		if len(w.Value) > 0 {
			return api.Errorf(api.CodeUnknownGroup, "group %q has no settings, so it cannot have catalog objects", group)
		}
	}
	ch.s.Catalog = ch.s.Catalog.Without(catalog.Group(group))
	return nil
}

// restoreCatalog rebuilds the catalog and the settings that present it, in a snapshot that has passed check.
func (s *snapshot) restoreCatalog() (err error) {
	settings := map[catalog.Owner]catalog.Settings{catalog.Cluster(): nil}
	for name, t := range s.State.Topics {
		settings[catalog.Topic(name)] = t.Settings
	}
	for name, set := range s.State.GroupSettings {
		settings[catalog.Group(name)] = set
	}
	if s.State.Catalog, err = catalog.Restore(s.Catalog, settings); err != nil {
		return fmt.Errorf("%w: snapshot: %w", ErrMalformed, err)
	}
	for name, t := range s.State.Topics {
		t.Settings = settings[catalog.Topic(name)]
	}
	for name := range s.State.GroupSettings {
		s.State.GroupSettings[name] = settings[catalog.Group(name)]
	}
	return nil
}
