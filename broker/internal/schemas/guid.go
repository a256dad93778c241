package schemas

import (
	"encoding/hex"
	"fmt"
	"strings"
)

// GUID identifies a schema in record headers. It derives from the schema's content, unless it was imported.
type GUID [16]byte

// ParseGUID reads the usual form of a UUID.
func ParseGUID(s string) (GUID, error) {
	b, err := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	if err != nil || len(b) != len(GUID{}) {
		return GUID{}, SchemaNotFound.Errorf("%.64q is not a schema GUID", s)
	}
	return GUID(b), nil
}

func (g GUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// MarshalText implements encoding.TextMarshaler.
func (g GUID) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (g *GUID) UnmarshalText(text []byte) (err error) {
	*g, err = ParseGUID(string(text))
	return err
}
