package console

// inventory is a page with one paged table, whose rows link to actions.
type inventory struct {
	Pager
	Path, Hint string
	Noun       string // of one row
	Heads      []string
	Rows       []inventoryRow
	// Links lead to other pages. Actions are left out in read-only mode.
	Links, Actions []anchor
	Command        string
}

type inventoryRow struct {
	Cells          []string // the first one names the row
	Links, Actions []anchor
}

type anchor struct {
	Text, To string
	Danger   bool
}

// formLink leads to the form of an action. The pairs are names and values of its fields.
func formLink(text, action string, pairs ...any) anchor {
	return anchor{Text: text, To: link("/do", append([]any{"action", action}, pairs...)...)}
}

// previewLink leads to the preview of an action.
func previewLink(text, action string, pairs ...any) anchor {
	return formLink(text, action, append([]any{"plan", 1}, pairs...)...)
}

// dangerLink leads to the preview of an action that cannot be undone.
func dangerLink(text, action string, pairs ...any) anchor {
	a := previewLink(text, action, pairs...)
	a.Danger = true
	return a
}

// doneLink leads back to the form of an action whose outcome no other page shows.
func doneLink(action string, pairs ...any) string {
	return link("/do", append([]any{"action", action, "done", 1}, pairs...)...)
}
