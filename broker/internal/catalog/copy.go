package catalog

import "github.com/flotilla-log/flotilla/broker/api"

// Copy returns the writes that give another owner the same objects. Those that are written through settings are left
// out.
func (list Objects) Copy() []Write {
	var writes []api.ObjectWrite
	for _, o := range list {
		if viewOf(o.Kind) == nil {
			writes = append(writes, api.ObjectWrite{Kind: o.Kind, Name: o.Name, Value: o.Value})
		}
	}
	return Writes(writes)
}
