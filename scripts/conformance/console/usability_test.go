package browsertest

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// front makes the tab behave as the selected one. A tab in the background does not update itself.
func (p *tab) front() {
	p.t.Helper()
	if _, err := chromedp.Call(p.ctx, emulation.SetFocusEmulationEnabled,
		emulation.SetFocusEmulationEnabledParams{Enabled: true}); err != nil {
		p.t.Fatal(err)
	}
}

// tabTo presses Tab until the focus is on the link, button or field whose text or label begins with a text.
func (p *tab) tabTo(text string) {
	p.t.Helper()
	const stopsMax = 100
	for range stopsMax {
		p.press(kb.Tab)
		focused := ask[string](p, `(document.activeElement.labels?.[0] ?? document.activeElement).innerText ?? ""`)
		if !strings.HasPrefix(focused, text) {
			continue
		}
		if ask[string](p, `getComputedStyle(document.activeElement).outlineStyle`) == "none" {
			p.t.Errorf("the focus on %q is not visible", text)
		}
		return
	}
	p.t.Fatalf("Tab does not reach %q in:\n%s", text, p.text())
}

// keyboard creates a queue without the mouse.
func (s *site) keyboard(p *tab) {
	enter := func() { p.leave(func() { p.press(kb.Enter) }) }
	p.tabTo("Queues")
	enter()
	p.tabTo("Skip to the content")
	p.press(kb.Enter)
	p.tabTo("Create a queue")
	enter()
	p.tabTo("Skip to the content")
	p.press(kb.Enter)
	p.tabTo("Queue")
	p.press("typed")
	enter()
	p.tabTo("Create")
	enter()
	p.sees("The queue is empty")
	s.await("the queue exists", func(ctx context.Context) error {
		_, err := s.root.Queue("typed").Count(ctx)
		return err
	})
}

// refresh checks that updates keep the focus, unsent input and opened details.
func (s *site) refresh(p *tab) {
	awaitUpdate := func(selector string) {
		s.t.Helper()
		text := fmt.Sprintf(`document.querySelector(%q).innerText`, selector)
		ask[string](p, `window.before = `+text)
		p.until("the page updates itself", text+` != window.before`)
	}
	p.menu("Cluster", "Connections")
	p.fill("Find", "half a wo")
	s.device("latecomer")
	awaitUpdate(".facts")
	p.press("rd")
	if typed := ask[string](p, `document.activeElement.value`); typed != "half a word" {
		s.t.Errorf("the focused field has %q", typed)
	}

	p.menu("Topics")
	p.follow("orders")
	p.click("Settings")
	p.tabTo("Change settings")
	awaitUpdate(".facts")
	p.until("the focus and the open settings stay",
		`document.activeElement.innerText == "Change settings" && document.getElementById("settings").open`)
}

func (s *site) readOnly(*tab) {
	p := s.logIn(readOnlyBroker, operatorUser)
	for _, path := range []string{"/users", "/acls", "/tenants", "/backups", "/queue?name=invoices-failed",
		"/topic?name=orders", "/mqtt/session?client=tablet", "/reader?topic=orders&kind=consumer-group&name=billing",
		"/group?name=ledger"} {
		p.visit(path)
		if link := ask[string](p, `document.querySelector('a[href^="/do"]')?.href ?? ""`); link != "" {
			s.t.Errorf("%s offers %s", path, link)
		}
	}
	p.menu("Operate")
	p.follow("Create a topic")
	p.preview("Topic", "forbidden")
	p.sees("This console is read-only", "flotilla topic create forbidden")
	p.snapshot("read-only")
	p.offersNoConfirmation()
	ask[bool](p, `!void fetch("/do", {method: "POST",
		body: new URLSearchParams({action: "create-topic", topic: "forbidden"})}).then((r) => window.answer = r.status)`)
	p.until("a confirmation is refused", `window.answer == 405`)
	p.awaitRefusal()
	if _, err := s.admin.DescribeTopic(s.ctx, "forbidden"); err == nil {
		s.t.Error("the read-only console has created a topic")
	}
}

// tourPage is a page that everyPage opens. Those with markup must show markupName as text.
type tourPage struct {
	name, path string
	markup     bool
}

var tour = []tourPage{
	{"cluster", "/", false}, {"broker", "/broker?id=1", false}, {"amqp-policies", "/routing?show=policies", false},
	{"clients", "/clients", true}, {"tenants", "/tenants", false},
	{"backups", "/backups", false}, {"recovery", "/recovery", false}, {"mirrors", "/mirrors", false},
	{"topics", "/topics", false}, {"topic", "/topic?name=orders", true}, {"flow-topic", "/flow?topic=orders", true},
	{"flow-queue", "/flow?topic=invoices", false}, {"flow-exchanges", "/flow?topic=archive", true},
	{"flow-mqtt", "/flow?topic=sensors", true}, {"readers", "/readers", true},
	{"reader", "/reader?topic=orders&kind=consumer-group&name=billing", false}, {"schemas", "/schemas", false},
	{"subject", "/subject?name=orders-value&from=1&version=2", false}, {"records", "/records?topic=payments", false},
	{"record", "/record?topic=orders&partition=0&offset=20", true},
	{"record-held", "/record?topic=invoices&partition=0&offset=2", false},
	{"record-pending", "/record?topic=payments&partition=0&offset=1", false},
	{"groups", "/groups", true}, {"group", "/group?name=ledger", false}, {"queues", "/queues", false},
	{"queue", "/queue?name=invoices", false}, {"queue-dead", "/queue?name=invoices-failed", false},
	{"amqp", "/routing", false}, {"amqp-bindings", "/routing?show=bindings", true},
	{"amqp-exchanges", "/routing?show=exchanges", false}, {"amqp-connections", "/routing?show=connections", true},
	{"amqp-consumers", "/routing?show=consumers", true}, {"mqtt", "/mqtt", true},
	{"mqtt-session", "/mqtt/session?client=tablet", false}, {"retained", "/mqtt/retained", true},
	{"pulsar", "/pulsar", false}, {"pulsar-topic", "/pulsar?topic=prices", false}, {"kinesis", "/kinesis", false},
	{"kinesis-stream", "/kinesis?stream=clicks", false},
	{"route", "/route?kind=exchange&name=events&key=invoice.paid", false},
	{"route-mqtt", "/route?kind=mqtt-topic&name=sensors/hall/temperature", false},
	{"users", "/users", true}, {"acls", "/acls", true}, {"why", "/why?operation=read&resource=topic&name=orders", false},
	{"quotas", "/quotas", false}, {"operate", "/operate", false},
	{"skip", "/do?action=reset-offsets&group=ledger&partition=0&to=skip&plan=1", false},
}

var pluralOfOne = regexp.MustCompile(
	`(^|[^\d,.:/@\w-])1 (topic|partition|message|record|connection|reader|dead letter)s`)

// everyPage opens each page in a wide light window and a narrow dark one.
func (s *site) everyPage(p *tab) {
	for _, look := range []struct {
		scheme string
		width  int64
	}{{"light", 1280}, {"dark", 390}} {
		s.ok(chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: look.scheme}}}))
		p.do("changing the window", chromedp.EmulateViewport(look.width, 600))
		for _, page := range tour {
			p.visit(page.path)
			if page.markup && look.scheme == "light" {
				p.sees(markupName)
			}
			p.snapshot(look.scheme + "-" + page.name)
			if ask[bool](p, `!!document.getElementById("injected")`) {
				s.t.Errorf("%s has made an element of a name", page.path)
			}
			if width := ask[int64](p, `document.documentElement.scrollWidth`); width > look.width {
				s.t.Errorf("%s is %d pixels wide in a window of %d", page.path, width, look.width)
			}
			if wrong := pluralOfOne.FindString(p.text()); wrong != "" {
				s.t.Errorf("%s says %q", page.path, wrong)
			}
		}
	}
}
