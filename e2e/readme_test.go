//go:build e2e

package e2e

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

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// codeBlock matches a code block of a page. Its groups are the language and the text.
var codeBlock = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")

// codeBlocks returns the code blocks below a heading of a page, up to the next section.
func codeBlocks(t *testing.T, page, heading string) (blocks []string) {
	text, err := os.ReadFile(filepath.Join("..", page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range codeBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[2])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no code below %q", page, heading)
	}
	return blocks
}

// shownCommand is a command that a page shows behind a prompt, with its output.
type shownCommand struct{ line, output string }

func shownCommands(text string) (commands []shownCommand) {
	text = strings.NewReplacer("\\\n", "", " |\n", " |").Replace(text)
	for _, step := range regexp.MustCompile(`(?m)^\$ `).Split(text, -1)[1:] {
		line, output, _ := strings.Cut(step, "\n")
		commands = append(commands, shownCommand{line, output})
	}
	return commands
}

// shownPattern matches output that a page shows. Times, counters, the leader and holders may differ, and …
// is anything. JSON may be wrapped after a comma.
func shownPattern(shown string) *regexp.Regexp {
	varying := regexp.MustCompile(`\w+ ago|\w+ left|last_rebalance [\d.]+|n\d at \S+`)
	varyingJSON := regexp.MustCompile(`("(?:generation|revision|session|token|valid_ms|node|address)":)[^,}]+`)
	shown = varyingJSON.ReplaceAllString(strings.ReplaceAll(shown, ",\n \"", `,"`), "${1}§")
	pattern := regexp.QuoteMeta(varying.ReplaceAllString(shown, "§"))
	pattern = strings.NewReplacer("§", `.+`, "…\n", `(?s:.*)`, "…", `.*`).Replace(pattern)
	return regexp.MustCompile("^" + regexp.MustCompile(` +`).ReplaceAllString(pattern, " +") + "$")
}

// tour types commands into shells that reach the cluster of `holdfast dev`, on ports of the test.
type tour struct {
	*machines
	env []string // overrides the defaults
}

func (r tour) shell(line string) *exec.Cmd {
	for i := range 8 {
		line = strings.ReplaceAll(line, fmt.Sprintf(":%d ", 7400+i), fmt.Sprintf(":%d ", r.base+i))
	}
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "TMPDIR="+r.dir, "PATH="+filepath.Dir(r.bin)+":"+os.Getenv("PATH"),
		"HOLDFAST_ADDR="+r.http(1)+","+r.http(2)+","+r.http(3))
	cmd.Env = append(cmd.Env, r.env...)
	return cmd
}

// background runs a command until the test ends.
func (r tour) background(line string) {
	procs.Start(r.t, procs.Spec{Cmd: r.shell("exec " + line), EndSignal: syscall.SIGINT})
}

// until repeats a command until its output matches, and returns the submatches.
func (r tour) until(line string, want *regexp.Regexp) (match []string) {
	r.eventually(time.Minute, line, func() error {
		out, err := r.shell(line).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		match = want.FindStringSubmatch(string(out))
		if match == nil {
			return fmt.Errorf("it prints\n%s\nwant\n%s", out, want)
		}
		return nil
	})
	return match
}

// shownCooldown is what `chain show` printed at some time between asked and answered.
type shownCooldown struct {
	left            time.Duration
	stamp           string
	asked, answered time.Time
}

// checkDevPrints fails unless `holdfast dev` has printed the commands of the README, in the same order. Only
// the ports, the leader's pid and the data directory of the new node may differ.
func (r tour) checkDevPrints(commands []shownCommand, printed string) {
	own := regexp.MustCompile(`kill -9 \d+|--data-dir ("[^"]*"|\S+)`)
	plain := func(line string) string {
		line = own.ReplaceAllStringFunc(line, func(words string) string { return strings.Fields(words)[0] })
		return strings.Join(strings.Fields(line), " ")
	}
	for i := range 8 {
		printed = strings.ReplaceAll(printed, fmt.Sprintf(":%d ", r.base+i), fmt.Sprintf(":%d ", 7400+i))
	}
	var got, want []string
	for line := range strings.Lines(strings.ReplaceAll(printed, "\\\n", "")) {
		if strings.HasPrefix(line, "  ") && !strings.HasPrefix(line, "  export ") {
			got = append(got, plain(line))
		}
	}
	for _, command := range commands {
		want = append(want, plain(command.line))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Errorf("holdfast dev prints another tour (-README +dev):\n%s", diff)
	}
}

// The commands of the README's tour print what it shows, and `holdfast dev` prints the same commands. The
// next leader has the same last_rebalance and goes on with the countdown, and nothing critical remains.
func TestReadmeTour(t *testing.T) {
	r := tour{machines: prepare(t, t.TempDir(), 4)}
	r.background("holdfast dev --base-port " + strconv.Itoa(r.base) + " >dev.out 2>&1")
	commands := shownCommands(strings.Join(codeBlocks(t, "README.md", "A tour"), ""))
	r.checkDevPrints(commands, r.until("cat dev.out", regexp.MustCompile(`(?s).*Ctrl-C stops everything`))[0])
	c := r.clients(4)
	status := func() (s *api.ClusterStatus) {
		r.eventually(time.Minute, "n4 knows the leader", func() (err error) {
			s, err = c.Status(t.Context())
			if err == nil && s.Leader == nil {
				err = fmt.Errorf("it has the findings %v", s.Findings)
			}
			return err
		})
		return s
	}

	var seen []shownCooldown
	var killed time.Time
	for _, command := range commands {
		line := command.line
		// The chain may start on any node, and the reader of the README is slower than the test.
		shown := regexp.MustCompile(`(from n|for another )\d\w*`).ReplaceAllString(command.output, "$1…")
		switch {
		case strings.HasSuffix(line, "&"):
			r.background(strings.TrimSuffix(line, "&"))
		case strings.HasPrefix(line, "kill -9 "):
			pid := r.until("cat dev.out", regexp.MustCompile(`(?m)^`+status().Leader.Node+` +(\d+)`))[1]
			killed = time.Now()
			r.until("kill -9 "+pid, shownPattern(shown))
		case strings.Contains(shown, "last_rebalance"):
			// The end of the move sets last_rebalance once more.
			r.until(line+" -o json", regexp.MustCompile(`"moves":\[\],"last_rebalance":\d`))
			asked := time.Now()
			out := r.until(line, shownPattern(shown))[0]
			m := regexp.MustCompile(`(\w+) left \(last_rebalance (\S+)\)`).FindStringSubmatch(out)
			if m == nil {
				t.Fatalf("no cooldown runs:\n%s", out)
			}
			left, err := time.ParseDuration(m[1])
			if err != nil {
				t.Fatal(err)
			}
			seen = append(seen, shownCooldown{left, m[2], asked, time.Now()})
		default:
			r.until(line, shownPattern(shown))
		}
	}

	if len(seen) != 2 || killed.IsZero() || seen[0].stamp != seen[1].stamp {
		t.Fatalf("the tour shows %+v, want the same last_rebalance before and after a kill", seen)
	}
	decisions, err := c.Decisions(t.Context(), client.DecisionFilter{Chain: "orders", Cause: "balance"})
	if err != nil {
		t.Fatal(err)
	}
	ends := decisions.Decisions[0].WallTime.Add(time.Hour)
	// Before the kill, it is right within 2 s. The kill adds at most 5 s and the time without a leader.
	for i, most := range []time.Duration{ends.Sub(seen[0].asked) + 2*time.Second, ends.Sub(killed) + 5*time.Second} {
		least := ends.Sub(seen[i].answered) - time.Second // it is rounded
		if seen[i].left < least || seen[i].left > most {
			t.Errorf("%v are left, want %v to %v", seen[i].left, least, most)
		}
	}
	r.until("holdfast node list", regexp.MustCompile(`\bdead\b`))
	for _, f := range status().Findings {
		if f.Severity == api.SeverityCritical {
			t.Errorf("the tour ends with %+v", f)
		}
	}
}

// The failover tests of the README and the manual pass in a module outside this one.
func TestReadmeFailoverTest(t *testing.T) {
	m := newOutsideModule(t)
	m.addFailoverTests()
	m.run("go mod tidy")
	m.passFailoverTests()
}
