//go:build e2e

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// pageShell is the terminal of a reader who follows a page.
type pageShell struct {
	t     *testing.T
	page  string
	steps []pageStep
	top   string // has the directory of the page, and the scripts and outputs of its commands
	ports pagePorts

	bash    *exec.Cmd
	input   io.WriteCloser
	answers *os.File
	lines   *bufio.Scanner // of answers
	typed   int            // counts the commands

	dev  *pageJob
	jobs []*pageJob
}

// pageJob is a command that runs in the background.
type pageJob struct {
	step pageStep
	pid  string
	log  string
	seen int // bytes of the log that were printed before the current command
}

// shellSetup makes the shell stop all of its processes when its input ends, also if the test is killed.
// SIGTERM needs a trap of its own. Without one, it would kill a shell that has just entered the trap for EXIT.
const shellSetup = `
stop_dev() { kill $dev_pid; while kill -0 $dev_pid; do sleep 0.05; done; dev_pid=; } 2>/dev/null
stop_all() { trap "" TERM; kill -CONT 0; kill 0; stop_dev; wait; }
trap stop_all EXIT
trap 'stop_all; exit' TERM
set -o pipefail
`

func newPageShell(t *testing.T, page string, steps []pageStep) *pageShell {
	sh := &pageShell{t: t, page: page, steps: steps, ports: newPagePorts(steps)}
	var err error
	sh.top, err = os.MkdirTemp("", "page") //nolint:usetesting // sockets are created below it, and need a short path
	sh.check(err)
	t.Cleanup(func() { sh.check(os.RemoveAll(sh.top)) })
	sh.check(os.Chmod(sh.top, 0o755)) // for the user postgres
	for _, dir := range []string{"bin", "tmp", "home"} {
		sh.check(os.Mkdir(sh.path(dir), 0o755))
	}
	sh.check(os.Symlink(binary(t), sh.path("bin/holdfast")))
	// A page that runs an example has told the reader to work in a clone.
	if slices.ContainsFunc(steps, func(s pageStep) bool { return strings.Contains(s.command, " examples/") }) {
		examples, err := filepath.Abs("../examples")
		sh.check(err)
		sh.check(os.Symlink(examples, sh.path("home/examples")))
	}
	// In a terminal, curl shows no progress.
	sh.check(os.WriteFile(sh.path(".curlrc"), []byte("no-progress-meter\n"), 0o600))

	sh.bash = exec.Command("bash")
	sh.bash.Dir = sh.path("home")
	sh.bash.Env = []string{
		"PATH=" + sh.path("bin") + ":" + os.Getenv("PATH"), "HOME=" + sh.path("home"), "TMPDIR=" + sh.path("tmp"),
		"CURL_HOME=" + sh.top, "LANG=C.UTF-8", "USER=ann", "PYTHONUNBUFFERED=1",
		procs.IdleMachine(t),
		"HOLDFAST_ADDR=" + sh.ports.toTest("127.0.0.1:7401,127.0.0.1:7403,127.0.0.1:7405"),
	}
	sh.bash.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	sh.input, err = sh.bash.StdinPipe()
	sh.check(err)
	answers, output, err := os.Pipe()
	sh.check(err)
	defer output.Close()
	sh.bash.Stdout = output
	sh.answers = answers
	sh.lines = bufio.NewScanner(answers)
	sh.check(sh.bash.Start())
	t.Cleanup(sh.end)
	_, err = io.WriteString(sh.input, shellSetup)
	sh.check(err)
	return sh
}

func (sh *pageShell) path(name string) string { return filepath.Join(sh.top, name) }

func (sh *pageShell) check(err error) {
	sh.t.Helper()
	if err != nil {
		sh.t.Fatal(err)
	}
}

// end stops the shell and everything that it has started.
func (sh *pageShell) end() {
	signal := func(s syscall.Signal) { _ = syscall.Kill(-sh.bash.Process.Pid, s) } // all may have ended
	sh.input.Close()
	signal(syscall.SIGTERM) // for a command that hangs
	kill := time.AfterFunc(procs.Patience, func() { signal(syscall.SIGKILL) })
	_ = sh.bash.Wait()
	kill.Stop()
	signal(syscall.SIGKILL)
	sh.answers.Close()
}

func (sh *pageShell) fail(step pageStep, problem, got string) {
	sh.t.Helper()
	for _, job := range sh.jobs {
		if out := sh.read(job.log, 0); out != "" {
			sh.t.Logf("the command of line %d has printed:\n%s", job.step.line, out[max(0, len(out)-1500):])
		}
	}
	sh.t.Fatalf("%s:%d: %s\n$ %s\n--- got\n%s--- want\n%s", sh.page, step.line, problem, step.command, got, step.text)
}

// jobNotice is what the shell says about a job that was killed. When it does so is a matter of chance.
var jobNotice = regexp.MustCompile(`(?m)^.*line \d+: +\d+ (Killed|Terminated).*\n`)

// read returns a log from an offset on, with the ports and paths that a reader would see.
func (sh *pageShell) read(log string, offset int) string {
	out, err := os.ReadFile(log)
	sh.check(err)
	text := jobNotice.ReplaceAllString(string(out[offset:]), "")
	text = strings.NewReplacer(sh.path("tmp"), "/tmp", sh.path("home"), "/home/ann", sh.path("bin")+"/", "",
		binary(sh.t), "holdfast").Replace(text)
	return sh.ports.toPage(text)
}

// run types a script. It returns its exit code, the last process in the background, and the file with its output.
func (sh *pageShell) run(step pageStep, script string) (code int, pid, log string) {
	sh.typed++
	file := sh.path(strconv.Itoa(sh.typed))
	log = file + ".out"
	sh.check(os.WriteFile(file, []byte(script+"\n"), 0o600))
	_, err := fmt.Fprintf(sh.input, ". %s </dev/null >>%s 2>&1; echo $? $!\n", shell.Word(file), shell.Word(log))
	sh.check(err)
	sh.check(sh.answers.SetReadDeadline(time.Now().Add(2 * pagePatience)))
	if !sh.lines.Scan() {
		sh.fail(step, "the command does not return to the prompt", sh.read(log, 0))
	}
	status, pid, _ := strings.Cut(sh.lines.Text(), " ")
	code, err = strconv.Atoi(status)
	sh.check(err)
	return code, pid, log
}

// await repeats a check until it finds no problem.
func (sh *pageShell) await(step pageStep, limit time.Duration, check func() (problem, got string)) {
	for began := time.Now(); ; <-time.After(200 * time.Millisecond) {
		problem, got := check()
		if problem == "" {
			return
		}
		if time.Since(began) > limit {
			sh.fail(step, problem, got)
		}
	}
}

var (
	devCommand        = regexp.MustCompile(`^((?:\w+=\S+ )*holdfast dev)( |$)`)
	backgroundCommand = regexp.MustCompile(`[^&]&(\s+\w+=\$!)?$`)
	trailingComment   = regexp.MustCompile(`\s+# [^'"\n]*$`)
)

// follow does what a step asks of the reader.
func (sh *pageShell) follow(step pageStep) {
	if step.file != "" {
		staged := sh.path("staged")
		sh.check(os.WriteFile(staged, []byte(sh.ports.toTest(step.text)), 0o600))
		if strings.HasPrefix(step.text, "#!") {
			sh.check(os.Chmod(staged, 0o755))
		}
		script := fmt.Sprintf("mkdir -p %s && mv %s %s",
			shell.Word(filepath.Dir(step.file)), shell.Word(staged), shell.Word(step.file))
		if code, _, log := sh.run(step, script); code != 0 {
			sh.fail(step, "the file cannot be written", sh.read(log, 0))
		}
		return
	}
	command := sh.ports.toTest(trailingComment.ReplaceAllString(step.command, ""))
	if devCommand.MatchString(command) {
		sh.startDev(step, command)
		return
	}
	if sh.dev == nil {
		sh.startDev(pageStep{line: step.line, command: "holdfast dev"}, "holdfast dev")
	}
	// A later --listen overrides this one.
	command = strings.ReplaceAll(command, "holdfast proxy ", sh.ports.toTest("holdfast proxy --listen 127.0.0.1:8080 "))
	command = sh.withRealPids(step, command)
	for _, job := range append(sh.jobs, sh.dev) {
		info, err := os.Stat(job.log)
		sh.check(err)
		job.seen = int(info.Size())
	}
	if !backgroundCommand.MatchString(command) {
		sh.foreground(step, command)
		return
	}
	_, pid, log := sh.run(step, command)
	sh.jobs = append(sh.jobs, &pageJob{step: step, pid: pid, log: log})
	if step.text != "" {
		sh.await(step, pagePatience, func() (string, string) { return sh.compare(step, "") })
	}
}

// startDev replaces the page's cluster.
func (sh *pageShell) startDev(step pageStep, command string) {
	command = devCommand.ReplaceAllString(strings.TrimSuffix(command, "&"), sh.ports.toTest("$1 --base-port 7400 "))
	// The reader has it in another terminal, so it is none of the shell's jobs.
	_, pid, log := sh.run(step, "stop_dev\n"+command+" &\ndev_pid=$!; disown")
	sh.dev = &pageJob{step: step, pid: pid, log: log}
	want := newShownOutput(step)
	sh.await(step, devPatience, func() (string, string) {
		out := sh.read(log, 0)
		ready := strings.Contains(out, "Ctrl-C stops everything")
		failed := errorLine.MatchString(out)
		switch {
		case !ready && !failed:
			return "the cluster does not start", out
		case step.text == "" && failed, step.text != "" && !want.matches(out):
			sh.fail(step, "the output differs"+want.firstMissing(out), out)
		}
		return "", out
	})
	sh.awaitInventories(step)
}

// awaitInventories waits until all nodes have listed their copies. A node gets no copy before that, and on a busy
// machine it can take longer than dev waits.
func (sh *pageShell) awaitInventories(step pageStep) {
	sh.await(step, pagePatience, func() (string, string) {
		code, _, log := sh.run(step, "holdfast nodes -o json")
		out := sh.read(log, 0)
		if code != 0 || strings.Contains(out, `"confirmed":false`) {
			return "a node does not list its copies", out
		}
		return "", out
	})
}

var errorLine = regexp.MustCompile(`(?m)^holdfast: `)

// foreground runs a command until it prints what the page shows.
func (sh *pageShell) foreground(step pageStep, command string) {
	const refused, brokenPipe = 3, 128 + int(syscall.SIGPIPE)
	var code int
	var log string
	again := true
	sh.await(step, pagePatience, func() (problem, got string) {
		if again {
			code, _, log = sh.run(step, command)
		}
		// A reader types slowly, and a command that the cluster has refused has changed nothing.
		again = changesNothing(command) || code == refused && !strings.ContainsAny(command, ";&")
		out := sh.read(log, 0)
		problem, got = sh.compare(step, out)
		hidden := strings.Trim(step.text, "…\n ") == "" || errorLine.MatchString(out) && !errorLine.MatchString(step.text)
		if code != 0 && code != brokenPipe && hidden {
			problem = fmt.Sprintf("the command fails with exit code %d, and the page does not show its error", code)
		}
		mayFollow := len(sh.jobs) > 0 || strings.HasPrefix(command, "kill ")
		if problem != "" && !again && !mayFollow {
			sh.fail(step, problem, got)
		}
		return problem, got
	})
}

// compare checks the output of a command. The page may also show what jobs have printed meanwhile.
func (sh *pageShell) compare(step pageStep, own string) (problem, got string) {
	want := newShownOutput(step)
	got = own
	matches := want.matches(own) || want.matches(own+sh.read(sh.dev.log, sh.dev.seen))
	for _, job := range sh.jobs {
		printed := sh.read(job.log, job.seen)
		matches = matches || want.matches(own+printed)
		got += printed
	}
	if matches || want.matches(got) {
		return "", got
	}
	return "the output differs" + want.firstMissing(got), got
}

var killByNumber = regexp.MustCompile(`(\bkill(?: -\w+)? )(\d+(?: \d+)*)\b`)

// withRealPids replaces the process ids in a kill by those of the same nodes in the test's cluster. The page
// names the nodes in a comment, or shows their ids in the output of dev.
func (sh *pageShell) withRealPids(step pageStep, command string) string {
	m := killByNumber.FindStringSubmatch(command)
	if m == nil {
		return command
	}
	nodes := nodeName.FindAllString(trailingComment.FindString(step.command), -1)
	if len(nodes) == 0 {
		for _, row := range nodeRow.FindAllStringSubmatch(sh.dev.step.text, -1) {
			if slices.Contains(strings.Fields(m[2]), row[2]) {
				nodes = append(nodes, row[1])
			}
		}
	}
	var pids []string
	for _, row := range nodeRow.FindAllStringSubmatch(sh.read(sh.dev.log, 0), -1) {
		if slices.Contains(nodes, row[1]) {
			pids = append(pids, row[2])
		}
	}
	if len(pids) != len(strings.Fields(m[2])) || len(killByNumber.FindAllString(command, 2)) > 1 {
		sh.fail(step, "whose process is this? Name the node in a comment: kill -9 2557  # n2", "")
	}
	return strings.Replace(command, m[0], m[1]+strings.Join(pids, " "), 1)
}

var nodeRow = regexp.MustCompile(`(?m)^([nm]\d+) +(\d+) `)

// checkJobs fails if a command in the background has failed, and the page does not show it.
func (sh *pageShell) checkJobs() {
	for _, job := range sh.jobs {
		code, _, _ := sh.run(job.step, fmt.Sprintf("kill -0 %s || wait %[1]s", job.pid))
		out := sh.read(job.log, 0)
		// A job that the page kills, or whose node it removes, ends with another code.
		failed := code == 1 || code == 2 || strings.Contains(out, "command not found")
		if failed && !errorLine.MatchString(job.step.text) {
			sh.fail(job.step, fmt.Sprintf("the command has failed with exit code %d", code), out)
		}
	}
}

// pagePorts maps the ports of a page to free ones. It maps them by tens, such as 800 to 2107, so that
// 800{i} in the flags of dev still fits 8001.
type pagePorts map[string]string

var (
	namedPort = regexp.MustCompile(`(?:(?:localhost|\d\.\d+|[\s'"=]):|(?i:port)[ =]|http\.server )(\d{3})(?:\d\b|\{i\})`)
	pagePort  = regexp.MustCompile(`([:= ])(\d{3})(\d\b|\{i\})`)
	testPort  = regexp.MustCompile(`(:|port |--base-port )(\d{4})(\d\b)`)
)

func newPagePorts(steps []pageStep) pagePorts {
	// reserve returns the first of count free tens.
	reserve := func(count int) int { return (ports(5*count+5) + 9) / 10 }
	p := pagePorts{"808": strconv.Itoa(reserve(1))} // of the proxy
	nodes := reserve(3)
	for i := range 3 {
		p[strconv.Itoa(740+i)] = strconv.Itoa(nodes + i)
	}
	for _, step := range steps {
		text := step.command
		if step.file != "" {
			text = step.text
		}
		for _, m := range namedPort.FindAllStringSubmatch(text, -1) {
			if p[m[1]] == "" {
				p[m[1]] = strconv.Itoa(reserve(1))
			}
		}
	}
	return p
}

func (p pagePorts) toTest(text string) string {
	return pagePort.ReplaceAllStringFunc(text, func(found string) string {
		m := pagePort.FindStringSubmatch(found)
		if tens, ok := p[m[2]]; ok {
			return m[1] + tens + m[3]
		}
		return found
	})
}

func (p pagePorts) toPage(text string) string {
	return testPort.ReplaceAllStringFunc(text, func(found string) string {
		m := testPort.FindStringSubmatch(found)
		for shown, tens := range p {
			if tens == m[2] {
				return m[1] + shown + m[3]
			}
		}
		return found
	})
}

// The end of the input and SIGTERM both stop the shell. It must wait for the cluster even if they coincide,
// because the page's directory is deleted next.
func TestPageShellWaitsForTheCluster(t *testing.T) {
	t.Parallel()
	sh := newPageShell(t, "", nil)
	const script = `
mkfifo started
(trap 'trap "" TERM; sleep 0.5; touch stopped; exit' TERM; echo >started; while sleep 0.05; do :; done) &
dev_pid=$!; disown
cat started

# This sends the signal just before the shell would ignore it.
trap() { unset -f trap; kill $$; trap "$@"; }`
	if code, _, log := sh.run(pageStep{}, script); code != 0 {
		t.Fatalf("the script has failed: %s", sh.read(log, 0))
	}

	sh.check(sh.input.Close())
	_ = sh.bash.Wait() // the signal may set its exit code
	if _, err := os.Stat(sh.path("home/stopped")); err != nil {
		t.Fatalf("the shell has ended before the cluster: %v", err)
	}
}
