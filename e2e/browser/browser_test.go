//go:build browser

package browser

import (
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

//go:embed testdata/axe.min.js.gz
var axe []byte

// patience is how long the page may take to show something. It is long, because machines that
// run tests may be busy.
const patience = 90 * time.Second

// tab is a page in a browser.
type tab struct {
	t   *testing.T
	ctx context.Context

	mu     sync.Mutex
	errors []string // of the console

	expected []string // parts of the errors that the test causes
}

// chromium is a running browser.
type chromium struct {
	t   *testing.T
	ctx context.Context
}

// launch starts Chromium, or skips the test.
func launch(t *testing.T) *chromium {
	t.Helper()
	path := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "google-chrome-stable"} {
		if found, err := exec.LookPath(name); err == nil && path == "" {
			path = found
		}
	}
	if path == "" {
		if os.Getenv("CI") != "" {
			t.Fatal("no Chromium is installed: apt-get install chromium")
		}
		t.Skip("no Chromium is installed: apt-get install chromium")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.WSURLReadTimeout(patience))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start without it as root
	}
	ctx, end := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(end)
	ctx, end = chromedp.NewContext(ctx)
	t.Cleanup(end)
	if err := chromedp.Run(ctx); err != nil { // the browser ends with the context of the first call
		t.Fatal(err)
	}
	return &chromium{t, ctx}
}

// open opens an address in a new tab. The test fails if the console gets an error.
func (c *chromium) open(address string) *tab {
	c.t.Helper()
	ctx, end := chromedp.NewContext(c.ctx)
	c.t.Cleanup(end)
	tab := &tab{t: c.t, ctx: ctx}
	chromedp.ListenTarget(ctx, tab.listen)
	c.t.Cleanup(func() {
		tab.mu.Lock()
		defer tab.mu.Unlock()
		for _, e := range tab.errors {
			if !slices.ContainsFunc(tab.expected, func(part string) bool { return strings.Contains(e, part) }) {
				c.t.Errorf("console: %s", e)
			}
		}
	})
	if err := chromedp.Run(ctx); err != nil { // the tab ends with the context of the first call
		c.t.Fatal(err)
	}
	tab.run(emulation.SetFocusEmulationEnabled(true), chromedp.EmulateViewport(1280, 900), chromedp.Navigate(address))
	return tab
}

func (tab *tab) listen(event any) {
	text := ""
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		text = e.ExceptionDetails.Error()
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.APITypeError {
			text = fmt.Sprint("console.error ", e.Args)
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == log.LevelError {
			text = e.Entry.Text + " " + e.Entry.URL
		}
	}
	if text != "" {
		tab.mu.Lock()
		defer tab.mu.Unlock()
		tab.errors = append(tab.errors, text)
	}
}

func (tab *tab) run(actions ...chromedp.Action) {
	tab.t.Helper()
	ctx, end := context.WithTimeout(tab.ctx, patience)
	defer end()
	if err := chromedp.Run(ctx, actions...); err != nil {
		var shown string
		_ = chromedp.Run(tab.ctx, chromedp.Evaluate(`document.body.innerText`, &shown))
		tab.t.Fatalf("%v; the page shows:\n%s", err, shown)
	}
}

// until waits until an expression is true.
func (tab *tab) until(expression string) {
	tab.t.Helper()
	// Not chromedp.Poll, which may still use the script context of the page before a navigation.
	tab.run(chromedp.Evaluate(`(async () => { while (!await (`+expression+`)) await new Promise(requestAnimationFrame) })()`, nil,
		func(p *runtime.EvaluateParams) *runtime.EvaluateParams { return p.WithAwaitPromise(true) }))
}

// click waits until a button can be used, and presses it.
func (tab *tab) click(button string) {
	tab.t.Helper()
	tab.until(fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll('button')].find((b) => b.textContent === %q && !b.disabled);
		found?.click();
		return !!found;
	})()`, button))
}

// fill writes into a field of the form that is open.
func (tab *tab) fill(field, value string) {
	tab.t.Helper()
	tab.until(fmt.Sprintf(`(() => {
		const found = document.querySelector('form [name=%s]');
		if (found) found.value = %q;
		return !!found;
	})()`, field, value))
}

// sees waits until the page shows a text.
func (tab *tab) sees(text string) {
	tab.t.Helper()
	tab.until(fmt.Sprintf(`document.body.innerText.replace(/\s+/g, ' ').includes(%q)`, text))
}

func (tab *tab) do(script string) {
	tab.t.Helper()
	tab.run(chromedp.Evaluate(script, nil))
}

func (tab *tab) text(expression string) (s string) {
	tab.t.Helper()
	tab.run(chromedp.Evaluate("String("+expression+")", &s))
	return s
}

// record makes the page keep what its first sentences say, from now on.
func (tab *tab) record() {
	tab.t.Helper()
	tab.do(`(() => {
		const begin = performance.now();
		window.said = [];
		const note = () => {
			const text = document.querySelector('.say')?.innerText.replace(/\s+/g, ' ').trim();
			if (text && said.at(-1)?.text !== text) said.push({ at: (performance.now() - begin) / 1000, text });
		};
		note();
		new MutationObserver(note).observe(document.body, { subtree: true, childList: true, characterData: true });
	})()`)
}

// transcript returns what the page has said since record, with the seconds.
func (tab *tab) transcript() string {
	tab.t.Helper()
	return tab.text(`said.map((s) => s.at.toFixed(1).padStart(5) + ' s  ' + s.text).join('\n')`)
}

// fits checks that nothing is wider than the window, from a phone to a large screen. It writes
// pictures in light and dark to the folder HOLDFAST_PICTURES, if that is set.
func (tab *tab) fits(name string) {
	tab.t.Helper()
	for _, width := range []int64{390, 1280, 2560} {
		var over string
		tab.run(
			chromedp.EmulateViewport(width, map[int64]int64{390: 1500, 1280: 900, 2560: 1440}[width]),
			chromedp.Poll(drawn, nil),
			chromedp.Evaluate(`(() => {
				const most = document.documentElement.clientWidth;
				if (document.documentElement.scrollWidth <= most) return '';
				return [...document.querySelectorAll('body *')].filter(e => e.getBoundingClientRect().right > most + 1).map(e => e.outerHTML.slice(0, 120)).slice(0, 3).join('\n') || 'the page';
			})()`, &over),
		)
		if over != "" {
			tab.t.Errorf("%s: at %d pixels, this is too wide: %s", name, width, over)
		}
		if dir := os.Getenv("HOLDFAST_PICTURES"); dir != "" {
			tab.picture(filepath.Join(dir, fmt.Sprintf("%s-%d", name, width)))
		}
	}
	tab.run(chromedp.EmulateViewport(1280, 900))
}

// drawn is true as soon as the page has been drawn again.
const drawn = `new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))`

func theme(name string) chromedp.Action {
	return emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}})
}

func (tab *tab) picture(at string) {
	tab.t.Helper()
	for _, name := range []string{"light", "dark"} {
		var data []byte
		tab.run(theme(name), chromedp.Poll(drawn, nil), chromedp.CaptureScreenshot(&data))
		if err := os.WriteFile(at+"-"+name+".png", tab.small(data), 0o644); err != nil {
			tab.t.Fatal(err)
		}
	}
}

// small returns a picture with at most 256 colors, which takes half as much room. Of similar colors
// it keeps the most frequent, so that rare ones, such as that of a warning, have room.
func (tab *tab) small(data []byte) []byte {
	tab.t.Helper()
	from, err := png.Decode(bytes.NewReader(data))
	if err != nil {
		tab.t.Fatal(err)
	}
	box, count := from.Bounds(), map[color.Color]int{}
	for y := range box.Dy() {
		for x := range box.Dx() {
			count[from.At(x, y)]++
		}
	}
	colors := slices.SortedFunc(maps.Keys(count), func(a, b color.Color) int { return count[b] - count[a] })
	var palette color.Palette
	seen := map[[3]uint32]bool{}
	for _, c := range colors {
		r, g, b, _ := c.RGBA()
		if similar := [3]uint32{r >> 12, g >> 12, b >> 12}; !seen[similar] && len(palette) < 256 {
			seen[similar], palette = true, append(palette, c)
		}
	}
	to, index := image.NewPaletted(box, palette), map[color.Color]uint8{}
	for _, c := range colors {
		index[c] = uint8(to.Palette.Index(c))
	}
	for y := range box.Dy() {
		for x := range box.Dx() {
			to.SetColorIndex(x, y, index[from.At(x, y)])
		}
	}
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, to); err != nil {
		tab.t.Fatal(err)
	}
	return out.Bytes()
}

// clean checks the page with axe-core, and its colors also in the dark.
func (tab *tab) clean(name string) {
	tab.t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(axe))
	if err != nil {
		tab.t.Fatal(err)
	}
	script, err := io.ReadAll(r)
	if err != nil {
		tab.t.Fatal(err)
	}
	for light, rules := range map[string]string{"light": "", "dark": "{runOnly: ['color-contrast']}"} {
		var found string
		tab.run(
			theme(light), chromedp.Poll(drawn, nil),
			chromedp.Evaluate(string(script)+";0", nil),
			chromedp.Evaluate(`axe.run(`+rules+`).then(r => r.violations.map(v => v.id + ': ' + v.help + '\n' + v.nodes.slice(0, 3).map(n => '  ' + n.html.slice(0, 200) + ' ' + (n.any[0]?.message ?? '')).join('\n')).join('\n'))`,
				&found, func(p *runtime.EvaluateParams) *runtime.EvaluateParams { return p.WithAwaitPromise(true) }),
		)
		if found != "" {
			tab.t.Errorf("%s, %s: axe-core finds\n%s", name, light, found)
		}
	}
}
