//go:build browser

package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// After the tour that `holdfast dev` prints, the chain's page shows what the README's picture and its caption
// claim: one move to n4, and one cooldown under two leaders. `make pictures` keeps the picture. The overview
// shows the move as a bold arrow, and names each leader once.
func TestTourPicture(t *testing.T) {
	t.Parallel()
	browser := launch(t)
	port := basePort(t) + 20 // above the cluster of start
	term := terminal{t: t, dir: t.TempDir()}
	// With the short heartbeat of dev, a busy machine could elect the first leader a second time.
	args := []string{"dev", "--base-port", strconv.Itoa(port), "--data-dir", t.TempDir(), "--", "--profile", "lan"}
	cmd := exec.Command(program(t), args...) //nolint:noctx // it ends with the signal below
	dev := procs.Start(t, procs.Spec{Cmd: cmd, EndSignal: syscall.SIGINT})
	await(t, "dev prints the tour", func() bool { return strings.Contains(dev.Output(), "Ctrl-C stops everything") })

	for _, m := range regexp.MustCompile(`(?m)^  ((?:.*\\\n)*.*)$`).FindAllStringSubmatch(dev.Output(), -1) {
		switch line := m[1]; {
		case strings.HasPrefix(line, "export "):
			term.exports += line + "\n"
		case strings.HasSuffix(line, "&"):
			procs.Start(t, procs.Spec{Cmd: term.shell("exec " + strings.TrimSuffix(line, "&"))})
			term.until(program(t)+" node show n4", `now +load`) // n4 has joined, and reports its health
		case strings.HasPrefix(line, "kill "):
			// A busy machine may have had an election since dev printed the pid.
			leader := term.until(program(t)+" status", `leader +(n\d)`)[1]
			pid := regexp.MustCompile(`(?m)^` + leader + ` +(\d+)`).FindStringSubmatch(dev.Output())[1]
			term.until("kill -9 "+pid, "")
			term.until(program(t)+" status", `1 dead`)
		case strings.Contains(line, "chain show"):
			// After three seconds, the picture has room for the cooldown under the first leader.
			term.until(line, `last move +([3-9]s|\d\d|\dm)`)
		default:
			term.until(line, "")
		}
	}

	tab := browser.open(fmt.Sprintf("http://127.0.0.1:%d/ui/#/chain/orders", port+7))
	tab.run(chromedp.EmulateViewport(1280, 744))
	tab.sees("orders is on n4.")
	tab.sees("Nothing is done. The chain was moved")
	tab.until(`/: n[123] from \S+ to \S+, n4 from \S+$/.test(document.querySelector('.past').ariaLabel)`)
	tab.until(`document.querySelectorAll('.past .reign text').length >= 2`)
	tab.until(`/begun under n\d, kept by n\d: in cooldown/.test(document.querySelector('.past .cool').textContent)`)
	tab.until(`[...document.querySelectorAll('.scores tr')].some(row => /^n4\s+0\.20/.test(row.innerText))`)
	if dir := os.Getenv("HOLDFAST_PICTURES"); dir != "" {
		tab.picture(filepath.Join(dir, "cooldown"))
	}

	// A hand-over is an election without a failure, which the history gives a tag of its own.
	leader := term.until(program(t)+" status", `leader +(n\d)`)[1]
	next := term.until(program(t)+" node list", `(n\d) +alive +voter`)[1]
	term.until(program(t)+" raft transfer "+next, "")
	tab.do(`location.hash = '#/'`)
	tab.sees(next + " leads")
	tab.sees("after " + leader)
	tab.until(`document.querySelectorAll('.lanes .crown').length >= 3`)
	tab.until(`[...document.querySelectorAll('.lanes .tag text')].every(tag => !/ leads$/.test(tag.textContent))`)
	tab.until(`document.querySelector('.lanes .move.bold text')?.textContent === 'orders moved'`)
	tab.until(`/with 0\.2\.\s*\n1 chain is in cooldown/.test(document.querySelector('.answers').innerText)`)
	tab.sees("connection refused, nothing listens there")
	tab.fits("tour")
}

// terminal runs the commands of the tour in shells that share a directory and exports.
type terminal struct {
	t       *testing.T
	dir     string
	exports string
}

func (term terminal) shell(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", term.exports+line) //nolint:noctx // it is short, or procs ends it
	cmd.Dir = term.dir
	return cmd
}

// until repeats a command until it succeeds and its output matches, and returns the submatches.
func (term terminal) until(line, pattern string) (match []string) {
	term.t.Helper()
	await(term.t, fmt.Sprintf("%s prints %q", line, pattern), func() bool {
		out, err := term.shell(line).CombinedOutput()
		match = regexp.MustCompile(pattern).FindStringSubmatch(string(out))
		return err == nil && match != nil
	})
	return match
}

// await polls until ok reports true.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	late := time.After(patience)
	for !ok() {
		select {
		case <-late:
			t.Fatalf("never: %s", what)
		case <-time.After(200 * time.Millisecond):
		}
	}
}
