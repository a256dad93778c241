package keyid

import "slices"

// Census describes a set of keys. It is a stored format, in the table's progress. Its lists stop growing at two, which
// stands for several. Copies share them, so they are replaced and never changed.
type Census struct {
	// The first five fields are those of the decoded keys. See Identity.
	Shapes    []string `json:"shapes,omitempty"`
	Layouts   []uint32 `json:"layouts,omitempty"`
	Varies    bool     `json:"varies,omitempty"`
	Styles    Styles   `json:"styles,omitempty"`
	Fractions []uint32 `json:"fractions,omitempty"`
	// Null is set if a row has a key that decodes to null, and so may have replaced the rows of other records.
	Null bool `json:"null,omitempty"`
	// Assumed identifies the schemas of the keys that name none. With another schema, equal bytes may get another ID.
	Assumed []string `json:"assumed,omitempty"`
	// Scales has the encodings of those schemas, for the keys that are Scaled.
	Scales []string `json:"scales,omitempty"`
	// Foreign counts the decoded keys whose schema is not known to be meant for the topic's keys.
	Foreign int64 `json:"foreign,omitempty"`
	// Misfits counts the undecoded keys that may be binary numbers.
	Misfits int64 `json:"misfits,omitempty"`
	// Undecoded is set if a key had no ID, and UndecodedRemoval if such a key was deleted.
	Undecoded        bool `json:"undecoded,omitempty"`
	UndecodedRemoval bool `json:"undecoded_removal,omitempty"`
}

func with[T comparable](list []T, more ...T) []T {
	var zero T
	for _, item := range more {
		if item != zero && len(list) < 2 && !slices.Contains(list, item) {
			list = append(slices.Clip(list), item)
		}
	}
	return list
}

// Note adds a decoded key. assumed is empty if the key names its schema.
func (c *Census) Note(key Identity, assumed, encoding string) {
	if assumed != "" && key.Scaled {
		c.Scales = with(c.Scales, encoding)
	}
	c.Shapes = with(c.Shapes, key.Shape)
	c.Layouts = with(c.Layouts, key.Layout)
	c.Assumed = with(c.Assumed, assumed)
	c.Varies = c.Varies || key.Varies
	c.Styles |= key.Styles
	c.Fractions = with(c.Fractions, key.Fractions)
}

// Add adds the keys of another census.
func (c *Census) Add(other Census) {
	c.Shapes = with(c.Shapes, other.Shapes...)
	c.Layouts = with(c.Layouts, other.Layouts...)
	c.Assumed = with(c.Assumed, other.Assumed...)
	c.Scales = with(c.Scales, other.Scales...)
	c.Varies = c.Varies || other.Varies
	c.Styles |= other.Styles
	c.Fractions = with(c.Fractions, other.Fractions...)
	c.Null = c.Null || other.Null
	c.Foreign += other.Foreign
	c.Misfits += other.Misfits
	c.Undecoded = c.Undecoded || other.Undecoded
	c.UndecodedRemoval = c.UndecodedRemoval || other.UndecodedRemoval
}

// Revise adds the census of keys that c may have counted as undecoded.
func (c *Census) Revise(again Census) {
	if again.Foreign > again.Misfits {
		c.Foreign = max(c.Foreign, c.Misfits)
	}
	c.Add(again)
}

// Accidental reports whether so few keys fit their foreign schemas that they are probably binary numbers.
func (c *Census) Accidental() bool { return c.Foreign > 0 && c.Foreign <= c.Misfits }

// Respelled reports whether equal keys of one schema may have had different bytes.
func (c *Census) Respelled() bool { return !c.Accidental() && (c.Varies || len(c.Layouts) > 1) }
