// Package yamltext reads the file of settings in the same way for the client and the command line.
package yamltext

import (
	"go.yaml.in/yaml/v3"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// ReadFile reads a configuration file in any format. Package textfile says which encodings it accepts.
func ReadFile(path string) ([]byte, error) { return textfile.ReadFile(path, textfile.MaxBytes) }

// Unmarshal reads YAML with all values as they are written. Otherwise the user 007 would be the number 7.
func Unmarshal(b []byte, values any) error {
	var doc yaml.Node
	if err := yaml.Unmarshal(b, &doc); err != nil {
		return err
	}
	tagAsText(&doc)
	return doc.Decode(values)
}

// tagAsText makes strings of all single values in a document.
func tagAsText(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.Tag != "!!null" && n.Tag != "!!merge" && n.Style&yaml.TaggedStyle == 0 {
		n.Tag = "!!str"
	}
	for _, child := range n.Content {
		tagAsText(child)
	}
}
