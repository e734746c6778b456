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
	"iter"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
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
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start without it as root
	}
	ctx, end := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(end)
	ctx, end = chromedp.NewContext(ctx)
	t.Cleanup(end)
	if err := chromedp.Do(ctx); err != nil { // the browser ends with the context of the first call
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
	c.t.Cleanup(func() {
		tab.mu.Lock()
		defer tab.mu.Unlock()
		for _, e := range tab.errors {
			if !slices.ContainsFunc(tab.expected, func(part string) bool { return strings.Contains(e, part) }) {
				c.t.Errorf("console: %s", e)
			}
		}
	})
	if err := chromedp.Do(ctx); err != nil { // the tab ends with the context of the first call
		c.t.Fatal(err)
	}
	go tab.listen(chromedp.Console(ctx))
	tab.call(emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true})
	tab.run(chromedp.EmulateViewport(1280, 900), chromedp.Navigate(address))
	return tab
}

// listen keeps the errors of the console, until the tab ends.
func (tab *tab) listen(console iter.Seq2[chromedp.ConsoleMessage, error]) {
	for message, err := range console {
		if err != nil {
			return
		}
		if message.IsException() || message.Type == chromedp.ConsoleError {
			tab.mu.Lock()
			tab.errors = append(tab.errors, message.Text+" "+message.URL)
			tab.mu.Unlock()
		}
	}
}

// get runs an action, and returns its result.
func (tab *tab) get[T any](action chromedp.Action[T]) T {
	tab.t.Helper()
	ctx, end := context.WithTimeout(tab.ctx, patience)
	defer end()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		shown, _ := chromedp.Run(tab.ctx, chromedp.Evaluate[string](`document.body.innerText`))
		tab.t.Fatalf("%v; the page shows:\n%s", err, shown)
	}
	return result
}

func (tab *tab) run(actions ...chromedp.Action[chromedp.Void]) {
	tab.t.Helper()
	for _, action := range actions {
		tab.get(action)
	}
}

// call sends a command of the DevTools protocol, and returns its result.
func (tab *tab) call[P, R any](command cdp.Command[P, R], params P) R {
	tab.t.Helper()
	return tab.get(func(ctx context.Context, target *chromedp.Target) (R, error) {
		return cdp.Call(ctx, target, command, params)
	})
}

// until waits until an expression is true.
func (tab *tab) until(expression string) {
	tab.t.Helper()
	// Not chromedp.Poll, which may still use the script context of the page before a navigation.
	script := `(async () => { while (!await (` + expression + `)) await new Promise(requestAnimationFrame) })()`
	tab.run(chromedp.Evaluate[chromedp.Void](script, chromedp.EvalAwaitPromise))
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
	tab.run(chromedp.Evaluate[chromedp.Void](script))
}

func (tab *tab) text(expression string) string {
	tab.t.Helper()
	return tab.get(chromedp.Evaluate[string]("String(" + expression + ")"))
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
		tab.run(chromedp.EmulateViewport(width, map[int64]int64{390: 1500, 1280: 900, 2560: 1440}[width]))
		tab.run(chromedp.Poll[chromedp.Void](drawn))
		over := tab.text(`(() => {
				const most = document.documentElement.clientWidth;
				if (document.documentElement.scrollWidth <= most) return '';
				return [...document.querySelectorAll('body *')].filter(e => e.getBoundingClientRect().right > most + 1).map(e => e.outerHTML.slice(0, 120)).slice(0, 3).join('\n') || 'the page';
			})()`)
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

// theme switches to light or dark, and waits until the page has been drawn again.
func (tab *tab) theme(name string) {
	tab.t.Helper()
	tab.call(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
	})
	tab.run(chromedp.Poll[chromedp.Void](drawn))
}

func (tab *tab) picture(at string) {
	tab.t.Helper()
	for _, name := range []string{"light", "dark"} {
		tab.theme(name)
		data := tab.get(chromedp.CaptureScreenshot())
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
		tab.theme(light)
		tab.do(string(script) + ";0")
		found := tab.get(chromedp.Evaluate[string](`axe.run(`+rules+`).then(r => r.violations.map(v =>
			v.id + ': ' + v.help + '\n' +
			v.nodes.slice(0, 3).map(n => '  ' + n.html.slice(0, 200) + ' ' + (n.any[0]?.message ?? '')).join('\n')
		).join('\n'))`, chromedp.EvalAwaitPromise))
		if found != "" {
			tab.t.Errorf("%s, %s: axe-core finds\n%s", name, light, found)
		}
	}
}
