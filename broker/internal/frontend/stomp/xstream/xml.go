package xstream

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"unicode"
	"unicode/utf8"
)

func parseXML(text []byte) (element, error) {
	d := xml.NewDecoder(bytes.NewReader(text))
	for {
		token, err := d.Token()
		if err != nil {
			return element{}, err
		}
		if start, ok := token.(xml.StartElement); ok {
			return readXML(d, start.Name.Local, 1, new(int))
		}
	}
}

// readXML reads an element from behind its start tag.
func readXML(d *xml.Decoder, name string, depth int, count *int) (element, error) {
	e := element{name: name}
	*count++
	if *count > elementsMax {
		return e, errTooMany
	}
	if depth > depthMax {
		return e, errTooDeep
	}
	var text []byte
	for {
		token, err := d.Token()
		if err != nil {
			return e, err
		}
		switch t := token.(type) {
		case xml.CharData:
			text = append(text, t...)
		case xml.StartElement:
			child, err := readXML(d, t.Name.Local, depth+1, count)
			if err != nil {
				return e, err
			}
			e.children = append(e.children, child)
		case xml.EndElement:
			e.text = string(text)
			return e, nil
		}
	}
}

var entities = map[rune]string{'<': "&lt;", '>': "&gt;", '&': "&amp;", '"': "&quot;", '\'': "&apos;"}

// appendXML puts each element on a line. newline includes the indentation of e.
func (e element) appendXML(b []byte, newline string) []byte {
	if len(e.children) == 0 && e.text == "" && e.name != "string" {
		return fmt.Appendf(b, "<%s/>", e.name)
	}
	b = fmt.Appendf(b, "<%s>", e.name)
	for _, r := range e.text {
		switch {
		case entities[r] != "":
			b = append(b, entities[r]...)
		case unicode.IsControl(r) && r != '\n' && r != '\t':
			b = fmt.Appendf(b, "&#x%x;", r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	if len(e.children) > 0 {
		inner := newline + "  "
		for _, child := range e.children {
			b = child.appendXML(append(b, inner...), inner)
		}
		b = append(b, newline...)
	}
	return fmt.Appendf(b, "</%s>", e.name)
}
