package schemacmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/flotilla-log/flotilla/broker/input"
	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/cmd/flotilla/internal/cli"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// SchemaVersion is a flag value: a version number, or latest. It is 0 if it is not set.
type SchemaVersion int32

func (v *SchemaVersion) Type() string { return "version" }

func (v *SchemaVersion) String() string {
	if int32(*v) == client.LatestSchema {
		return "latest"
	}
	return strconv.Itoa(int(*v))
}

func (v *SchemaVersion) Set(text string) error {
	n, err := input.SchemaVersion(text)
	if err != nil {
		return err
	}
	*v = SchemaVersion(n)
	return nil
}

// schemaFile has the flags that describe a schema file.
type schemaFile struct {
	kind       string
	references []string
}

func newSchemaFile(cmd *cobra.Command) *schemaFile {
	f := &schemaFile{}
	cmd.Flags().StringVar(&f.kind, "type", "", "avro, protobuf or json; empty: detect it from the file")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil,
		"an imported schema, as NAME=SUBJECT:VERSION; may be repeated")
	cli.CLIOnly(cmd, "type", "reference")
	return f
}

// read loads a file, or standard input if path is "-".
func (f *schemaFile) read(a *cli.App, path string) (s client.Schema, err error) {
	for _, text := range f.references {
		ref, err := input.SchemaReference(text)
		if err != nil {
			return s, cli.UsageErrorf("--reference %w", err)
		}
		s.References = append(s.References, client.SchemaReference(ref))
	}
	in, _, err := a.OpenInput(path)
	if err != nil {
		return s, err
	}
	defer func() { _ = in.Close() }()
	if s.Text, err = readSchemaText(in); err != nil {
		return s, cli.UsageErrorf("%s: %w", path, err)
	}
	kind, err := schema.ParseType(f.kind)
	if f.kind == "" {
		kind, err = detectSchemaType(path, s.Text)
	}
	s.Type = string(kind)
	return s, cli.WithCode(cli.ExitUsage, err)
}

// readSchemaText returns the same text however an editor has saved it, so that the schema gets the same ID.
func readSchemaText(in io.Reader) (string, error) {
	b, err := textfile.Read(in, schema.MaxBytes)
	switch {
	case errors.Is(err, textfile.ErrTooLarge):
		return "", fmt.Errorf("the schema exceeds the limit of %d bytes", schema.MaxBytes)
	case err != nil:
		return "", err
	case len(bytes.TrimSpace(b)) == 0:
		return "", errors.New("the file is empty")
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(b)), nil
}

// detectSchemaType refuses to guess where Avro and JSON Schema overlap, as in {"type": "string"}.
func detectSchemaType(path, text string) (schema.Type, error) {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".avsc", ".avro":
		return schema.Avro, nil
	case ".proto":
		return schema.Protobuf, nil
	}
	var top map[string]any
	err := json.Unmarshal([]byte(text), &top)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok && strings.HasPrefix(strings.TrimSpace(text), "{") {
		return "", fmt.Errorf("%s: line %d: %w", path, 1+strings.Count(text[:e.Offset], "\n"), err)
	}
	switch kind := top["type"]; {
	case kind == "record" || kind == "enum" || kind == "fixed":
		return schema.Avro, nil
	case kind == "object" || top["$schema"] != nil:
		return schema.JSON, nil
	}
	return "", fmt.Errorf("%s: cannot detect the schema type: give --type avro, protobuf or json", path)
}
