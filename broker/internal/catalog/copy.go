package catalog

import "github.com/flotilla-log/flotilla/broker/api"

// Copy returns the writes that give another owner the same objects. It leaves out the private ones, and those that are
// written through settings.
func (list Objects) Copy() []Write {
	var writes []api.ObjectWrite
	for _, o := range list {
		if viewOf(o.Kind) == nil && !IsPrivate(o.Kind) {
			writes = append(writes, api.ObjectWrite{Kind: o.Kind, Name: o.Name, Value: o.Value})
		}
	}
	return Writes(writes)
}
