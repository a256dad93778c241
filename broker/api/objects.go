package api

import "encoding/json"

// ObjectWrite stores or deletes a catalog object: typed state that a front end keeps with a topic, a group or the
// cluster. A write is part of the request that creates or alters that owner, and needs the same permission. The request
// takes effect as a whole or not at all.
type ObjectWrite struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Value is a JSON object. An empty Value deletes the object.
	Value json.RawMessage `json:"value,omitempty"`
	// IfVersion, unless it is nil, is the version that the object must have. Otherwise the request fails with
	// CodeControllerNotAvailable: read the object again, and retry. Version 0 requires that the object does not exist,
	// and fails with CodeDuplicateResource.
	IfVersion *uint64 `json:"if_version,omitempty"`
}

// If returns the write with IfVersion set.
func (w ObjectWrite) If(version uint64) ObjectWrite {
	w.IfVersion = &version
	return w
}
