package xstream

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// In JSON, the children of an element are the members of an object. Those with the same name share an array.

func parseJSON(text []byte) (element, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	top, err := readJSON(d, nil, "", 0, new(int))
	if err != nil {
		return element{}, err
	}
	if len(top) != 1 || len(top[0].children) != 1 {
		return element{}, errors.New("the text must be an object with one member")
	}
	return top[0].children[0], nil
}

// readJSON appends the elements that the next value stands for.
func readJSON(d *json.Decoder, to []element, name string, depth int, count *int) ([]element, error) {
	*count++
	if *count > elementsMax {
		return nil, errTooMany
	}
	if depth > depthMax {
		return nil, errTooDeep
	}
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch token {
	case nil:
		return append(to, element{name: name}), nil
	case json.Delim('['):
		for err == nil && d.More() {
			to, err = readJSON(d, to, name, depth+1, count)
		}
	case json.Delim('{'):
		e := element{name: name}
		for err == nil && d.More() {
			token, err = d.Token()
			if err == nil {
				e.children, err = readJSON(d, e.children, fmt.Sprint(token), depth+1, count)
			}
		}
		to = append(to, e)
	default:
		return append(to, element{name: name, text: fmt.Sprint(token)}), nil
	}
	if err == nil {
		_, err = d.Token() // the closing bracket
	}
	return to, err
}

func (e element) appendJSON(b []byte) []byte {
	if len(e.children) == 0 {
		return e.appendScalar(b)
	}
	var names []string
	byName := map[string][]element{}
	for _, child := range e.children {
		if byName[child.name] == nil {
			names = append(names, child.name)
		}
		byName[child.name] = append(byName[child.name], child)
	}
	separator := '{'
	for _, name := range names {
		b = appendSiblings(fmt.Appendf(b, "%c%q:", separator, name), byName[name])
		separator = ','
	}
	return append(b, '}')
}

func appendSiblings(b []byte, siblings []element) []byte {
	if len(siblings) == 1 {
		return siblings[0].appendJSON(b)
	}
	separator := byte('[')
	for _, e := range siblings {
		b = e.appendJSON(append(b, separator))
		separator = ','
	}
	return append(b, ']')
}

var escapes = map[rune]string{'"': `\"`, '\\': `\\`, '/': `\/`, '\n': `\n`, '\r': `\r`, '\t': `\t`}

// appendScalar omits the quotes if the text looks like a number or a Boolean, even that of a string.
func (e element) appendScalar(b []byte) []byte {
	if isLiteral(e.text) {
		if e.name == "double" || e.name == "float" {
			return append(b, strings.TrimSuffix(e.text, ".0")...)
		}
		return append(b, e.text...)
	}
	b = append(b, '"')
	for _, r := range e.text {
		switch {
		case escapes[r] != "":
			b = append(b, escapes[r]...)
		case r < ' ':
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return append(b, '"')
}

func isLiteral(text string) bool {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return strconv.FormatInt(n, 10) == text
	}
	if v, err := strconv.ParseFloat(text, 64); err == nil {
		return javaFloat(v, 64) == text && strings.Contains(text, ".")
	}
	return text == "true" || text == "false"
}
