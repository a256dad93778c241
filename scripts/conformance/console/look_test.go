package browsertest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// TestLook photographs the pages named in PAGES, of the console at CONSOLE, into the directory SCREENSHOTS, for people
// to look at: light and dark, on a phone, a desk and a wall. -run TestLook/desk-light does only that.
func TestLook(t *testing.T) {
	dir, addr := os.Getenv("SCREENSHOTS"), os.Getenv("CONSOLE")
	if dir == "" || addr == "" {
		t.Skip("SCREENSHOTS and CONSOLE are for people who look at pages")
	}
	p := open(t, chromium(t), addr)
	for name, width := range map[string]int64{"phone": 390, "desk": 1280, "wall": 2560} {
		for _, scheme := range []string{"light", "dark"} {
			t.Run(name+"-"+scheme, func(t *testing.T) {
				p.t = t
				look := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
					{Name: "prefers-color-scheme", Value: scheme},
				}}
				if _, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, look); err != nil {
					t.Fatal(err)
				}
				p.do("changing the window", chromedp.EmulateViewport(width, 860))
				for _, path := range strings.Fields(os.Getenv("PAGES")) {
					p.visit(path)
					p.photograph(filepath.Join(dir, strings.NewReplacer("/", "_", "?", "_", "&", "_", "=", "_").Replace(path)+
						"-"+name+"-"+scheme+".png"))
				}
			})
		}
	}
	p.t = t
}

func (p *tab) photograph(file string) {
	p.t.Helper()
	png, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(file, png, 0o644)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}
