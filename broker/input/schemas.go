package input

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// SchemaVersion reads a version number, or "latest", for which it returns -1.
func SchemaVersion(text string) (int32, error) {
	if strings.EqualFold(text, "latest") {
		return schemas.Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, errors.New("use a positive number or latest")
	}
	return int32(n), nil
}

// Reference names a schema that another one imports.
type Reference struct {
	Name, Subject string
	Version       int32
}

// SchemaReference reads NAME=SUBJECT:VERSION. The subject may contain colons.
func SchemaReference(text string) (Reference, error) {
	name, rest, _ := strings.Cut(text, "=")
	colon := strings.LastIndexByte(rest, ':')
	version, err := SchemaVersion(rest[colon+1:])
	if name == "" || colon < 1 || err != nil {
		return Reference{}, fmt.Errorf("%q is not NAME=SUBJECT:VERSION", text)
	}
	return Reference{Name: name, Subject: rest[:colon], Version: version}, nil
}
