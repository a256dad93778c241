// Package browsertest opens the console in Chromium and uses it as people do: it clicks and types. What was changed is
// looked at by a Kafka client. It is a module of its own, so that nobody else needs what it needs.
package browsertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// patience bounds all waiting. It is no measurement.
const patience = 30 * time.Second

// chromium starts a browser with an empty profile, or skips the test where there is none. CHROMIUM names another one.
func chromium(t *testing.T) context.Context {
	t.Helper()
	path := os.Getenv("CHROMIUM")
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil && path == "" {
			path = found
		}
	}
	if path == "" {
		t.Skip("there is no Chromium: install it (Debian's package chromium), or name one in CHROMIUM")
	}
	flag := func(name string) chromedp.ExecAllocatorOption { return chromedp.Flag(name, true) }
	opts := []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.UserDataDir(t.TempDir()), chromedp.Headless, chromedp.NoFirstRun,
		chromedp.NoDefaultBrowserCheck, flag("disable-gpu"), flag("disable-quic"), flag("disable-background-networking"),
		flag("disable-component-update"), flag("disable-sync"), flag("hide-scrollbars"), flag("disable-dev-shm-usage"),
		flag("ignore-certificate-errors"), // the tests issue the certificates of their brokers
		chromedp.Flag("host-resolver-rules", "MAP "+remoteHost+" 127.0.0.1"), flag("no-proxy-server"),
	}
	if os.Geteuid() == 0 {
		opts = append(opts, chromedp.NoSandbox)
	}
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), opts...)
	t.Cleanup(cancel)
	ctx, stop := chromedp.NewContext(ctx)
	t.Cleanup(func() { // it has to be gone before its profile is
		if err := chromedp.Cancel(ctx); err != nil {
			t.Logf("closing the browser: %v", err)
		}
		stop()
	})
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("starting %s: %v", path, err)
	}
	return ctx
}

// tab is an open page of a console. What the browser complains of fails the test.
type tab struct {
	t   *testing.T
	ctx context.Context
	url string // of the console

	mu         sync.Mutex
	complaints []string
}

// open begins at the console's first page.
func open(t *testing.T, browser context.Context, addr string) *tab {
	t.Helper()
	return openURL(t, browser, "http://"+addr)
}

func openURL(t *testing.T, browser context.Context, url string) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(browser)
	p := &tab{t: t, ctx: ctx, url: url}
	messages, done := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(done)
		for m, err := range messages {
			if err != nil {
				return // the tab is closed
			}
			p.complain(m.String() + " " + m.URL)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		if list := p.heard(); len(list) > 0 {
			t.Errorf("the browser's console has: %s", strings.Join(list, "\n"))
		}
	})
	p.visit("/")
	return p
}

func (p *tab) complain(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.complaints = append(p.complaints, text)
}

// heard returns what the browser has complained of, and forgets it.
func (p *tab) heard() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := p.complaints
	p.complaints = nil
	return list
}

// awaitRefusal waits until the browser reports a refused request, and forgets the report. It can arrive after the page
// has the answer.
func (p *tab) awaitRefusal() {
	p.t.Helper()
	eventually(p.t, "the browser reports the refusal", func() error {
		if !strings.Contains(strings.Join(p.heard(), "\n"), "status of 4") {
			return errors.New("there is no such report")
		}
		return nil
	})
}

// do runs actions within a bound, and fails the test if they do not succeed.
func (p *tab) do(what string, actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		p.t.Fatalf("%s: %v; the page shows:\n%s", what, err, p.text())
	}
}

func (p *tab) visit(path string) {
	p.t.Helper()
	p.do("opening "+path, chromedp.Navigate(p.url+path))
}

// ask evaluates an expression in the page.
func ask[T any](p *tab, expression string) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		p.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// text is what a reader sees; while another page is opened, nothing.
func (p *tab) text() string {
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body ? document.body.innerText : ""`))
	if err != nil {
		return err.Error()
	}
	return text
}

// sees waits until the page shows all of the words.
func (p *tab) sees(words ...string) {
	p.t.Helper()
	eventually(p.t, fmt.Sprintf("the page shows %q", words), func() error {
		text := p.text()
		for _, w := range words {
			if !strings.Contains(text, w) {
				return fmt.Errorf("no %q in:\n%s", w, text)
			}
		}
		return nil
	})
}

// click presses the mouse on a link, a button, a check box, or the heading of a part that opens, with this text.
func (p *tab) click(text string) {
	p.t.Helper()
	where := `//*[self::a or self::button or self::summary or self::strong or self::label][normalize-space()=` +
		literal(text) + `]`
	p.do("clicking on "+text, chromedp.WaitVisible(where), chromedp.Click(where))
}

// fill types into the field with this label.
func (p *tab) fill(label, text string) {
	p.t.Helper()
	where := `//label[starts-with(normalize-space(), ` + literal(label) + `)]//*[self::input or self::textarea]`
	p.do("filling in "+label, chromedp.Clear(where), chromedp.SendKeys(where, text))
}

// choose picks an entry of the list with this label, as somebody does with the keyboard.
func (p *tab) choose(label, entry string) {
	p.t.Helper()
	where := `//label[starts-with(normalize-space(), ` + literal(label) + `)]//select`
	p.do("choosing "+entry, chromedp.SendKeys(where, entry))
}

// literal writes text as XPath has it, which knows no escapes.
func literal(text string) string {
	return `concat("` + strings.ReplaceAll(text, `"`, `", '"', "`) + `", "")`
}

// eventually tries until there is no error.
func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	err := errors.New("not tried")
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if err = try(); err == nil {
			return
		}
	}
	t.Fatalf("%s: %v", what, err)
}

func binary() string { return cmp.Or(os.Getenv("FLOTILLA_BINARY"), "../../../bin/flotilla") }
