// Package pubsubschema reads the headers with which a Pub/Sub message names its schema. A Pub/Sub schema is a subject
// of the registry, and its revisions are that subject's versions.
package pubsubschema

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The headers that name the schema of a message.
const (
	HeaderPrefix   = "googclient_schema"
	NameHeader     = HeaderPrefix + "name"
	EncodingHeader = HeaderPrefix + "encoding"
	RevisionHeader = HeaderPrefix + "revisionid"
)

// Binary is the encoding of the messages that need their schema to be read.
const Binary = "BINARY"

// nameBytesMax is the length of the longest name that Pub/Sub allows for a schema.
const nameBytesMax = 255

// Subject returns the subject of projects/PROJECT/schemas/NAME.
func Subject(resource string) string { return resource[strings.LastIndexByte(resource, '/')+1:] }

// RevisionID returns the revision ID of a version.
func RevisionID(version int32) string { return fmt.Sprintf("%08x", version) }

// Version is the inverse of RevisionID.
func Version(revisionID string) (int32, bool) {
	n, err := strconv.ParseInt(revisionID, 16, 32)
	return int32(n), err == nil && n > 0 && RevisionID(int32(n)) == revisionID
}

// OfBinary returns the schema of a message in the binary encoding, and false for any other record. header returns the
// value of one of the record's headers.
func OfBinary(header func(name string) []byte) (subject string, version int32, ok bool) {
	if string(header(EncodingHeader)) != Binary {
		return "", 0, false
	}
	return Of(header)
}

// Of is OfBinary for a message in any encoding.
func Of(header func(name string) []byte) (subject string, version int32, ok bool) {
	revision := header(RevisionHeader)
	if revision == nil {
		return "", 0, false
	}
	version, ok = Version(string(revision))
	subject = Subject(string(header(NameHeader)))
	return subject, version, ok && subject != "" && len(subject) <= nameBytesMax && utf8.ValidString(subject)
}
