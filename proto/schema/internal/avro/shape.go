package avro

import (
	"strings"

	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

// Shape implements format.Schema. In a union, the first record that has the field decides.
func (s *Schema) Shape(field string, _ []int) (typed.Shape, bool) {
	if field == "" {
		return shapeOf(s.root), true
	}
	for _, n := range alternativesOf(s.root) {
		if n.kind == "map" {
			return shapeOf(n.children[0]), true
		}
		if i, ok := n.fieldIndex[field]; ok {
			return shapeOf(n.children[i]), true
		}
	}
	return typed.Shape{}, false
}

func alternativesOf(n *node) []*node {
	if n.kind == "union" {
		return n.children
	}
	return []*node{n}
}

// shapeOf gives dates and times no integer form, because spreadsheets count days from another epoch.
func shapeOf(of *node) (shape typed.Shape) {
	for _, n := range alternativesOf(of) {
		switch {
		case n.logical.isDecimal(), n.kind == "float", n.kind == "double":
			shape.Number = true
		case strings.Contains(n.logical.name, "timestamp-"):
			shape.Text, shape.Timestamp = true, true
		case n.logical.name != "", n.kind == "enum", n.kind == "fixed":
			shape.Text = true
		case n.kind == "string", n.kind == "bytes":
			shape.Text, shape.EmptyText = true, true
		case n.kind == "int", n.kind == "long":
			shape.Integer = true
		case n.kind == "boolean":
			shape.Bool = true
		case n.kind == "null":
			shape.Null = true
		default:
			shape.Nested = true
		}
	}
	return shape
}
