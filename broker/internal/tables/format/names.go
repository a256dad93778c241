package format

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strings"
)

// ownMark begins the UUIDs in the names of Flotilla's files. They have version 8, so no random UUID looks like them.
const ownMark = "f107111a"

var ownName = regexp.MustCompile(
	`/(data/flotilla-|metadata/)` + ownMark + `-[0-9a-f]{4}-8[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}[^/]*$`)

// NewUUID returns a random UUID, for a table.
func NewUUID() string { return randomUUID(4) }

func randomUUID(version byte) string {
	var b [16]byte
	rand.Read(b[:])
	b[6] = b[6]&0x0f | version<<4
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// NewURI returns the URI of a new file in the folder "data" or "metadata". The suffix is, for example, ".parquet".
//
// Data files are named flotilla-UUID. The others are named by the UUID alone, because a table bucket of SeaweedFS
// accepts no prefix there, and only the suffixes ".avro", "-m0.avro" and ".metadata.json".
func NewURI(location, folder, suffix string) string {
	name := ownMark + randomUUID(8)[len(ownMark):]
	if folder == "data" {
		name = "flotilla-" + name
	}
	return strings.TrimRight(location, "/") + "/" + folder + "/" + name + suffix
}

// IsOwn reports whether a URI came from NewURI, so that no other program has written the file.
func IsOwn(uri string) bool { return ownName.MatchString(uri) }

// Canonical returns one spelling for the URIs that programs write for the same file. Compare URIs only in this form.
// Like Iceberg's readers, it does not decode percent signs.
func Canonical(uri string) string {
	scheme, rest, _ := strings.Cut(uri, ":")
	switch {
	case scheme == "s3a" || scheme == "s3n":
		return "s3:" + rest
	case scheme == "file" && strings.HasPrefix(rest, "/") && !strings.HasPrefix(rest, "//"):
		return "file://" + rest
	case strings.HasPrefix(uri, "/"):
		return "file://" + uri
	}
	return uri
}
