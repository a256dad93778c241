package browsertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/chromedp/chromedp"
)

// missing returns an error if the text lacks one of the words.
func missing(text string, words ...string) error {
	for _, w := range words {
		if !strings.Contains(text, w) {
			return fmt.Errorf("no %q in:\n%s", w, text)
		}
	}
	return nil
}

// until waits until a JavaScript expression is true. The page may change meanwhile.
func (p *tab) until(what, expression string) {
	p.t.Helper()
	eventually(p.t, what, func() error {
		holds, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool]("!!("+expression+")"))
		if err == nil && !holds {
			return errors.New("the page shows:\n" + p.text())
		}
		return err
	})
}

// leave does something that opens another page, and waits until that has loaded.
func (p *tab) leave(gesture func()) {
	p.t.Helper()
	ask[bool](p, `window.leaving = true`)
	gesture()
	p.until("the next page loads", `!window.leaving && document.readyState == "complete"`)
}

// followAt clicks the first element that an XPath expression finds, and waits for the next page.
func (p *tab) followAt(where string) {
	p.t.Helper()
	first := "(" + where + ")[1]"
	p.leave(func() { p.do("clicking on "+where, chromedp.WaitVisible(first), chromedp.Click(first)) })
}

func control(text string) string {
	return `//*[self::a or self::button or self::strong][normalize-space()=` + literal(text) + `]`
}

// follow clicks the links or buttons with these texts in the content of one page after the other.
func (p *tab) follow(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.followAt("//main" + control(text))
	}
}

// followIn clicks a link in the table row that has a text.
func (p *tab) followIn(row, text string) {
	p.t.Helper()
	p.followAt(`//tr[contains(., ` + literal(row) + `)]` + control(text))
}

// menu opens a section of the menu, and then one of its entries if that is given.
func (p *tab) menu(section string, entry ...string) {
	p.t.Helper()
	p.followAt("//header" + control(section))
	for _, text := range entry {
		p.followAt(`//nav[@class="subtabs"]` + control(text))
	}
}

// seesRow waits for a table row with all of the words.
func (p *tab) seesRow(words ...string) {
	p.t.Helper()
	var conditions []string
	for _, w := range words {
		conditions = append(conditions, fmt.Sprintf("row.innerText.includes(%q)", w))
	}
	p.until(fmt.Sprintf("a row has %q", words),
		`[...document.querySelectorAll("tbody tr")].some((row) => `+strings.Join(conditions, " && ")+`)`)
}

// lacks checks that the page shows none of the words now.
func (p *tab) lacks(words ...string) {
	p.t.Helper()
	text := p.text()
	for _, w := range words {
		if strings.Contains(text, w) {
			p.t.Errorf("the page shows %q:\n%s", w, text)
		}
	}
}

// fillAll takes pairs of labels and texts.
func (p *tab) fillAll(pairs ...string) {
	p.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		p.fill(pairs[i], pairs[i+1])
	}
}

// press sends keys to the element that has the focus.
func (p *tab) press(keys string) {
	p.t.Helper()
	p.do(fmt.Sprintf("pressing %q", keys), chromedp.KeyEvent(keys))
}

// snapshot saves a picture of the page if SCREENSHOTS names a directory.
func (p *tab) snapshot(name string) {
	p.t.Helper()
	if dir := os.Getenv("SCREENSHOTS"); dir != "" {
		p.photograph(filepath.Join(dir, name+".png"))
	}
}
