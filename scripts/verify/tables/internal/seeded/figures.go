package seeded

import (
	byteorder "encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
)

// equalFigure compares the numbers in the text of a geometric type with those in Debezium's struct.
func equalFigure(want string, got any) bool {
	numbers := strings.FieldsFunc(want, func(r rune) bool { return strings.ContainsRune("()[]{}<>,", r) })
	return slices.EqualFunc(numbers, coordinates(got), func(w string, g any) bool { return equalFloat(w, g, 64) })
}

// asStruct reads a geometry that has become JSON because its column was a string before.
func asStruct(got any) any {
	var g struct {
		SRID int
		WKB  []byte
	}
	_, text := split(got)
	if err := json.Unmarshal([]byte(text), &g); err != nil {
		return got
	}
	return map[string]any{"srid": fmt.Sprint("int:", g.SRID), "wkb": fmt.Sprintf("bytes:%x", g.WKB)}
}

func coordinates(got any) []any {
	switch {
	case field(got, "center") != nil:
		return append(coordinates(field(got, "center")), field(got, "radius"))
	case field(got, "x") != nil:
		return []any{field(got, "x"), field(got, "y")}
	case field(got, "a") != nil:
		return []any{field(got, "a"), field(got, "b"), field(got, "c")}
	}
	wkb, _ := content(field(got, "wkb"))
	return vertices(wkb)
}

// vertices reads the little-endian well-known binary of a line string, or of a polygon with one ring.
func vertices(wkb []byte) (numbers []any) {
	const header, count, point, polygon = 5, 4, 16, 3
	if len(wkb) < header+count+2*point {
		return nil
	}
	points := wkb[header+count:]
	if wkb[1] == polygon { // the ring has a count of its own, and repeats its first point
		points = points[count : len(points)-point]
	}
	for ; len(points) >= 8; points = points[8:] {
		numbers = append(numbers, fmt.Sprint("float:", math.Float64frombits(byteorder.LittleEndian.Uint64(points))))
	}
	return numbers
}
