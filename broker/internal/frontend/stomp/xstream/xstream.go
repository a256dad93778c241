// Package xstream converts the body of a map message to and from the XML and JSON of Java's library XStream, which
// ActiveMQ uses for STOMP's header "transformation".
//
// Both formats are a tree of elements that are named after types. A map has an "entry" for each key and value:
//
//	<map><entry><string>count</string><int>7</int></entry></map>
//	{"map":{"entry":{"string":"count","int":7}}}
package xstream

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
)

const (
	// textMax limits the bytes that Decode reads.
	textMax = 1 << 20
	// valuesMax limits the values that Encode writes, because each takes far more room as text.
	valuesMax = 50_000
	// elementsMax limits the elements that Decode reads. An array of JSON counts as one more.
	elementsMax = 100_000
	// decodesMax limits the calls of Decode that hold elements at a time.
	decodesMax = 4
	// depthMax limits the nesting of elements, so that a decoded map can be stored.
	depthMax = mq.MaxDepth
)

var (
	errTooDeep = fmt.Errorf("elements are nested more than %d deep", depthMax)
	errTooMany = fmt.Errorf("the text has more than %d elements", elementsMax)

	decodes = make(chan struct{}, decodesMax)
)

// Format is XML or JSON.
type Format uint8

// The formats.
const (
	XML Format = iota
	JSON
)

// element has either text or children.
type element struct {
	name, text string
	children   []element
}

// Decode returns the map that a text describes.
func Decode(f Format, text []byte) (map[string]any, error) {
	if len(text) > textMax {
		return nil, fmt.Errorf("the text has more than %d bytes", textMax)
	}
	decodes <- struct{}{}
	defer func() { <-decodes }()
	parse := parseXML
	if f == JSON {
		parse = parseJSON
	}
	root, err := parse(text)
	if err != nil {
		return nil, err
	}
	value, err := root.value()
	entries, isMap := value.(map[string]any)
	if err == nil && !isMap {
		err = errors.New("the text describes no map")
	}
	return entries, err
}

// Encode returns the text of a map, with its keys in ascending order.
func Encode(f Format, entries map[string]any) ([]byte, error) {
	if countValues(entries) > valuesMax {
		return nil, fmt.Errorf("the map has more than %d values", valuesMax)
	}
	root := elementOf(entries)
	if f == JSON {
		return element{children: []element{root}}.appendJSON(nil), nil
	}
	return root.appendXML(nil, "\n"), nil
}

func countValues(value any) int {
	n := 1
	switch v := value.(type) {
	case map[string]any:
		for _, item := range v {
			n += countValues(item)
		}
	case []any:
		for _, item := range v {
			n += countValues(item)
		}
	}
	return n
}
