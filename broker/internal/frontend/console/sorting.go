package console

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// A list is filtered, then sorted, and only then cut into pages. The parameter "order" has the key of a column, after a
// minus if the order is descending.

// listColumn is a column by which a list can be sorted.
type listColumn struct {
	Key, Title string
	// Number aligns the column to the right, and makes its first order descending. Wide hides it in a narrow window.
	Number, Wide bool
}

// listOrder is the order of a list, with the links that change it.
type listOrder struct {
	Key        string
	Descending bool
	Heads      []columnHead
	// Asked is the parameter, which a search keeps. Path is the list's address for the pager.
	Asked, Path string
	// Incomplete says that some figures were missing or too low when the list was sorted.
	Incomplete bool
}

type columnHead struct {
	listColumn
	Link string
	// Sorted is the value of aria-sort, or empty if the list is sorted by another column.
	Sorted string
}

// orderOf returns the requested order, or else the usual one.
func orderOf(q *request, columns []listColumn, usual string) listOrder {
	o := listOrder{Asked: q.FormValue("order"), Path: q.relink("find", "", "page", "")}
	o.Key, o.Descending = strings.CutPrefix(o.Asked, "-")
	if !slices.ContainsFunc(columns, func(c listColumn) bool { return c.Key == o.Key }) {
		o.Key, o.Descending = strings.CutPrefix(usual, "-")
	}
	for _, c := range columns {
		head, next, descends := columnHead{listColumn: c}, c.Key, c.Number
		if c.Key == o.Key {
			head.Sorted, descends = "ascending", !o.Descending
			if o.Descending {
				head.Sorted = "descending"
			}
		}
		if descends {
			next = "-" + next
		}
		head.Link = q.relink("order", next, "page", "")
		o.Heads = append(o.Heads, head)
	}
	return o
}

// sortByText sorts rows in place. Rows with the same text keep their order.
func sortByText[T any](o listOrder, rows []T, text func(T) string) {
	slices.SortStableFunc(rows, func(x, y T) int { return o.signed(strings.Compare(text(x), text(y))) })
}

// sortedByFigures takes a figure for each row. A negative figure is unknown, and comes last in both directions. Rows
// with the same figure keep their order.
func sortedByFigures[T any](o listOrder, rows []T, figures []int64) []T {
	places := make([]int, len(rows))
	for i := range places {
		places[i] = i
	}
	slices.SortFunc(places, func(i, j int) int {
		x, y := max(figures[i], -1), max(figures[j], -1)
		switch {
		case x == y:
			return i - j
		case x < 0 || y < 0:
			return cmp.Compare(y, x)
		}
		return o.signed(cmp.Compare(x, y))
	})
	sorted := make([]T, len(rows))
	for i, place := range places {
		sorted[i] = rows[place]
	}
	return sorted
}

func (o listOrder) signed(comparison int) int {
	if o.Descending {
		return -comparison
	}
	return comparison
}

// figuresOf returns one figure of each row.
func figuresOf[T any](rows []T, figure func(T) int64) []int64 {
	figures := make([]int64, len(rows))
	for i, row := range rows {
		figures[i] = figure(row)
	}
	return figures
}

// measureAll calls an operation that returns a result for each item, and takes at most size items. The items of a call
// that fails get the result unknown.
func measureAll[T, R any](
	ctx context.Context, items []T, size int, unknown R, measure func(context.Context, []T) ([]R, error),
) []R {
	results := slices.Repeat([]R{unknown}, len(items))
	chunks := slices.Collect(slices.Chunk(items, size))
	eachOf(ctx, len(chunks), func(ctx context.Context, i int) {
		part, err := measure(ctx, chunks[i])
		if err == nil && len(part) == len(chunks[i]) {
			copy(results[i*size:], part)
		}
	})
	return results
}
