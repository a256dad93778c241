package kafka

import "cmp"

// unnamedGroup stores the offsets of the group with the empty ID, which cannot have members. That ID is the default of
// the Java consumer before version 2.2. ACLs and other protocols use the stored name.
const unnamedGroup = "__unnamed"

func storedGroup(id string) string { return cmp.Or(id, unnamedGroup) }
