package admin

import (
	"crypto/sha256"
	"encoding/hex"
	"sort"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/topicname"
)

// A topic whose stored name would be too long is stored under an abbreviation: as much of its local name as fits, a
// hyphen and a hash. The abbreviation is a name in the same namespace, so policies and ACLs with a prefix apply as
// usual. Only listings need the full name, which is in the topicObject. This is a stored format, and needs
// feature.PulsarCreation.

// hashBytes is the part of the SHA-256 of the local name that ends an abbreviation, in hexadecimal.
const hashBytes = 16

func (n Name) tooLong() bool { return len(n.spelledOut()) > topicname.BytesMax }

// abbreviated returns n if it is not too long.
func (n Name) abbreviated() Name {
	if !n.tooLong() {
		return n
	}
	sum := sha256.Sum256([]byte(n.Local))
	cut := func(bytes int) Name {
		short := n
		short.Local = strings.ToValidUTF8(n.Local[:bytes], "") + "-" + hex.EncodeToString(sum[:hashBytes])
		return short
	}
	return cut(sort.Search(len(n.Local), func(i int) bool { return cut(i + 1).tooLong() }))
}

// MayBeAbbreviated reports whether a name has the form of an abbreviation.
func (n Name) MayBeAbbreviated() bool {
	at := strings.LastIndexByte(n.Local, '-')
	return at >= 0 && len(n.Local[at+1:]) == hex.EncodedLen(hashBytes)
}

// expanded returns the name that n abbreviates, or else n. topic is the stored name, with its tenant.
func (n Name) expanded(all catalog.Catalog, topic string) Name {
	if !n.MayBeAbbreviated() {
		return n
	}
	e, err := topicObjects.Get(all.Of(catalog.Topic(topic)), "")
	full := n
	full.Local = e.Value.LongName
	if err != nil || full.abbreviated() != n { // a copy under another name has the object of its original
		return n
	}
	return full
}

// longName returns topicObject.LongName for a new topic.
func (sc scope) longName(n Name) string {
	n.Tenant = sc.prefix
	if n.tooLong() {
		return n.Local
	}
	return ""
}
