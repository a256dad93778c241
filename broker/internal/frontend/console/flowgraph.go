package console

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// A flow diagram has columns of nodes. The topic is in column 0, its inputs are in negative columns, and its readers
// and their dead letters in positive ones. All lengths are in the units of the SVG's view box.
const (
	flowNodeWidth, flowNodeHeight = 200, 64
	// flowGapX leaves room for the labels of edges. Two columns without a label between them have flowPlainGapX.
	flowGapX, flowPlainGapX, flowGapY = 104, 52, 12
	// flowFitWidthMax is the widest diagram whose text stays legible when it shrinks to the width of a laptop's window.
	flowFitWidthMax = 1600
	// flowUnitsPerEm scales the diagram with the page's font.
	flowUnitsPerEm = 15
	// flowNameRunes, flowLineRunes and flowLabelRunes fit a node's name, its other lines, and the label of an edge.
	flowNameRunes, flowLineRunes, flowLabelRunes = 20, 30, 14
)

// flowGroup is the nodes of one sort in one column. A group has at most flowGroupMax nodes, and one for all others.
type flowGroup struct {
	column int
	noun   string
}

const flowGroupMax = 10

// flowID identifies a node. An object that is on both sides of the topic has a node on each, so edges lead rightwards.
type flowID struct {
	output            bool
	noun, scope, name string
}

type flowNode struct {
	Kind, Name, Detail, Link string
	Class                    string
	X, Y                     int
	Edges                    []*flowEdge // that begin here

	column int
	active bool  // messages pass through it now
	others int64 // above 0 for the node that stands for the rest of its group
}

type flowEdge struct {
	To *flowNode
	// Label is the first binding key, and More counts the other bindings between the same nodes.
	Label        string
	More         int
	Dead, Active bool
	Path         string
	// LabelX and LabelY are at the end that fewer edges share. Anchor is the text-anchor there.
	LabelX, LabelY int
	Anchor         string
}

// flowGraph is a diagram. Its zero value is empty.
type flowGraph struct {
	Nodes         []*flowNode
	Width, Height int

	byID  map[flowID]*flowNode
	sizes map[flowGroup]int
	rests map[flowGroup]*flowNode
}

// add returns the node with an ID, and reports whether this call has drawn it. If the group is full, add returns the
// node for the rest of the group, which links to all.
func (g *flowGraph) add(group flowGroup, scope string, n flowNode, all string) (_ *flowNode, drawn bool) {
	if g.byID == nil {
		g.byID, g.sizes = map[flowID]*flowNode{}, map[flowGroup]int{}
	}
	id := flowID{group.column > 0, group.noun, scope, n.Name}
	if known := g.byID[id]; known != nil {
		return known, false
	}
	if g.sizes[group] == flowGroupMax {
		g.byID[id] = g.omit(group, 1, all)
		return g.byID[id], false
	}
	n.column = group.column
	g.sizes[group]++
	g.byID[id] = &n
	g.Nodes = append(g.Nodes, &n)
	return &n, true
}

// omit counts objects that have no node of their own, and returns the node that stands for them.
func (g *flowGraph) omit(group flowGroup, count int64, all string) *flowNode {
	if g.rests == nil {
		g.rests = map[flowGroup]*flowNode{}
	}
	rest := g.rests[group]
	if rest == nil {
		rest = &flowNode{Kind: group.noun + "s", Link: all, Class: "rest", column: group.column}
		g.rests[group] = rest
		g.Nodes = append(g.Nodes, rest)
	}
	rest.others += count
	return rest
}

// connect adds an edge, or counts a further label for an existing one.
func (n *flowNode) connect(to *flowNode, label string, dead bool) {
	if n == to {
		return
	}
	if n.others > 0 || to.others > 0 {
		label = ""
	}
	i := slices.IndexFunc(n.Edges, func(e *flowEdge) bool { return e.To == to })
	if i < 0 {
		n.Edges = append(n.Edges, &flowEdge{To: to, Label: label, Dead: dead, Active: !dead && n.active && to.active})
	} else if label != n.Edges[i].Label {
		n.Edges[i].More++
	}
}

// arrange places the nodes and edges, and sorts the nodes from left to right. Each column is centred.
func (g *flowGraph) arrange() {
	columns, tallest := map[int][]*flowNode{}, 0
	for _, n := range g.Nodes {
		columns[n.column] = append(columns[n.column], n)
		tallest = max(tallest, len(columns[n.column]))
	}
	const stepY = flowNodeHeight + flowGapY
	g.Height, g.Nodes = tallest*stepY-flowGapY, nil
	x := 0
	for _, column := range slices.Sorted(maps.Keys(columns)) {
		for j, n := range columns[column] {
			n.X, n.Y = x, (tallest-len(columns[column]))*stepY/2+j*stepY
			if n.others > 0 {
				n.Name = "and " + countOf(n.others) + " more"
			}
			g.Nodes = append(g.Nodes, n)
		}
		g.Width = x + flowNodeWidth
		x = g.Width + gapAfter(columns[column])
	}
	for _, n := range g.Nodes {
		for _, e := range n.Edges {
			e.place(n)
		}
	}
}

// gapAfter returns the room that the edges from a column need. Edges that fan out widely need as much as labels do.
func gapAfter(column []*flowNode) int {
	const plainEdgesMax = 3
	edges := 0
	for _, n := range column {
		edges += len(n.Edges)
		if edges > plainEdgesMax || slices.ContainsFunc(n.Edges, func(e *flowEdge) bool { return e.Label != "" }) {
			return flowGapX
		}
	}
	return flowPlainGapX
}

func (e *flowEdge) place(from *flowNode) {
	x1, y1, x2, y2 := from.X+flowNodeWidth, from.Y+flowNodeHeight/2, e.To.X, e.To.Y+flowNodeHeight/2
	bend := min(max(x2-x1, flowPlainGapX), flowGapX) / 2
	e.Path = fmt.Sprintf("M%d %dC%d %d %d %d %d %d", x1, y1, x1+bend, y1, x2-bend, y2, x2, y2)
	e.LabelX, e.LabelY, e.Anchor = x1+4, y1-6, "start"
	if e.To.column > 0 || len(from.Edges) > 1 {
		e.LabelX, e.LabelY, e.Anchor = x2-10, y2-6, "end"
	}
}

// WidthEm is the width at which the diagram's text has the size of the page's.
func (g *flowGraph) WidthEm() int { return g.Width/flowUnitsPerEm + 1 }

// Fits is false for a diagram that scrolls instead of shrinking.
func (g *flowGraph) Fits() bool { return g.Width <= flowFitWidthMax }

// ShortKind, ShortName and ShortDetail fit into the node.
func (n *flowNode) ShortKind() string   { return shortened(n.Kind, flowLineRunes) }
func (n *flowNode) ShortName() string   { return shortened(n.Name, flowNameRunes) }
func (n *flowNode) ShortDetail() string { return shortened(n.Detail, flowLineRunes) }

// ShortLabel fits between two columns.
func (e *flowEdge) ShortLabel() string {
	if e.More == 0 {
		return shortened(e.Label, flowLabelRunes)
	}
	return shortened(e.Label, flowLabelRunes-4) + " +" + strconv.Itoa(e.More)
}

// shortened cuts the middle out of a long text, because names often differ only at their ends.
func shortened(text string, runesMax int) string {
	runes := []rune(text)
	if len(runes) <= runesMax {
		return text
	}
	head := runesMax / 2
	return string(runes[:head]) + "…" + string(runes[len(runes)-(runesMax-head-1):])
}
