package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Every command that a page or a help text shows must be accepted as shown. It passes through the program's own
// checks, and those of a cluster in a bubble. What it names, such as a chain or a file, need not exist.
func TestManualCommandsAreAccepted(t *testing.T) {
	pages := readManual(t, "*.md", "docs/*.md", "docs/*/*.md", "examples/*/README.md")
	pages["help"] = "```\n" + examplesOf(rootCommand(new(kit.Program))) + "```\n"
	delete(pages, "docs/reference/commands.md") // generated, and names commands without their arguments
	seen := 0
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		commands := commandsOf(pages[page])
		if len(commands) == 0 {
			continue
		}
		seen += len(commands)
		t.Run(page, func(t *testing.T) {
			withChecker(t, func(c checker) {
				for _, shown := range commands {
					err := c.check(shown)
					// The changelog tells what has changed, and gives no commands to type.
					if err != nil && (page != "CHANGELOG.md" || strings.Contains(err.Error(), "unknown")) {
						c.t.Errorf("%s:%d: holdfast %s: %v", page, shown.line, strings.Join(shown.words, " "), err)
					}
				}
			})
		})
	}
	if seen < 500 {
		t.Errorf("found only %d commands", seen)
	}
}

// The check of the manual must find each kind of mistake, and allow mentions and placeholders.
func TestManualCheckFindsMistakes(t *testing.T) {
	withChecker(t, func(c checker) {
		for text, want := range map[string]string{
			"`holdfast chain delete orders --purge`":                 "--reason is missing",
			"`chain delete --purge`":                                 "--reason is missing",
			"`chain delete CHAIN --purge\n--reason WHY`":             "",
			"`chain delete`, `backup restore --chain`":               "",
			"`holdfast chain destroy`":                               "unknown command",
			"`chain list --colour`":                                  "unknown flag",
			"`config set flor=0.4`":                                  "flor",
			"`agent --data-dir DIR --join a:1 --profile moon`":       "moon",
			"`holdfast dev --database mysql`":                        "mysql",
			"```\nholdfast proxy --pool rooms\n```":                  "--key is missing",
			"```\nholdfast chain show\n```":                          "CHAIN is missing",
			"```\necho \"$(holdfast chain owner a \\\n b)\"\n```":    "unexpected argument",
			"```\n$ holdfast chain delete a\nholdfast: refused\n```": "",
		} {
			var err error
			for _, shown := range commandsOf(text) {
				err = errors.Join(err, c.check(shown))
			}
			if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				c.t.Errorf("%s: got %v, want %q", text, err, want)
			}
		}
	})
}

func examplesOf(cmd *cobra.Command) string {
	text := cmd.Example + "\n"
	for _, c := range cmd.Commands() {
		text += examplesOf(c)
	}
	return text
}

// shownCommand is a command of a page, without the program's name.
type shownCommand struct {
	line   int
	words  []string
	inline bool // it stands in a sentence
}

var (
	blockOrSpan = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	// commandStart matches the program's name where a shell would run it.
	commandStart = regexp.MustCompile(`(?m)(?:^ *(?:\$ )?|[|;&] +|\$\(|--adapter ['"]|\b(?:do|if|until|exec) )` +
		`(?:\w+=\S+ |sudo (?:-u \w+ )?)*(?:\./|bin/)?holdfast\s`)
	// promptedLines matches a command of a transcript. Its group is the start of an error that the page shows.
	promptedLines = regexp.MustCompile(`(?m)^ *\$ (?:.*[\\|]\n)*.*\n( *holdfast: )?`)
	shellWord     = regexp.MustCompile(`^(?:[ \t]|\\\n)*` +
		`((?:'(?:\\\n|[^'\n])*'|"[^"\n]*"|\$\([^)]*\)|\\.|[^\s'"|;&<>()\\])+)`)
	shellQuoted = regexp.MustCompile(`'([^']*)'|"([^"]*)"`)
)

// commandsOf returns the commands in the code blocks and code spans of a page.
func commandsOf(page string) (commands []shownCommand) {
	find := func(code string, at int, inline bool) {
		for _, start := range commandStart.FindAllStringIndex(code, -1) {
			line := 1 + strings.Count(page[:at], "\n") + strings.Count(code[:start[1]], "\n")
			commands = append(commands, shownCommand{line, wordsOf(code[start[1]:]), inline})
		}
	}
	root := rootCommand(new(kit.Program))
	for _, at := range blockOrSpan.FindAllStringIndex(page, -1) {
		code := page[at[0]:at[1]]
		prompts := promptedLines.FindAllStringSubmatchIndex(code, -1)
		switch {
		case !strings.HasPrefix(code, "```"):
			words := strings.Fields(strings.Trim(code, "`"))
			if lacksProgram(root, words) {
				words = slices.Insert(words, 0, "holdfast")
			}
			find(strings.Join(words, " "), at[0], true)
		case len(prompts) == 0:
			find(code, at[0], false)
		}
		for _, prompt := range prompts {
			if showsError := prompt[2] >= 0; !showsError {
				find(code[prompt[0]:prompt[1]], at[0]+prompt[0], false)
			}
		}
	}
	return commands
}

// lacksProgram reports whether words are a command without the program's name, such as "chain show".
func lacksProgram(root *cobra.Command, words []string) bool {
	cmd, rest, _ := root.Find(words)
	if cmd == root || words[0][0] == '-' {
		return false
	}
	return cmd.Parent() != root || len(rest) > 0 && strings.HasPrefix(rest[0], "--")
}

// wordsOf returns the words of the shell command with which a text begins.
func wordsOf(text string) (words []string) {
	for {
		m := shellWord.FindStringSubmatch(text)
		if len(m) == 0 || m[1][0] == '#' {
			return words
		}
		text = text[len(m[0]):]
		if m[1] == "2" && strings.HasPrefix(text, ">") {
			return words
		}
		words = append(words, shellQuoted.ReplaceAllString(m[1], "$1$2"))
		if strings.HasPrefix(text, "'") || strings.HasPrefix(text, `"`) { // the command stands in quotes
			return words
		}
	}
}

// checker passes commands through their checks.
type checker struct {
	*console
	takenPort string // stops dev before it starts a node
}

func withChecker(t *testing.T, test func(checker)) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)
	synctest.Test(t, func(t *testing.T) {
		// The only node cannot be removed or drained, so the cluster outlasts all commands.
		test(checker{startConsole(t, testcluster.Options{Nodes: 1}), port})
	})
}

// check returns why a command is not accepted. A sentence may also just mention a command, or some of its flags.
func (c checker) check(shown shownCommand) error {
	cmd, rest, _ := rootCommand(new(kit.Program)).Find(shown.words)
	if cmd.HasSubCommands() && len(rest) > 0 && rest[0] == strings.ToUpper(rest[0]) && rest[0][0] != '-' {
		return nil // such as holdfast COMMAND --help
	}
	if shown.inline && len(rest) == 0 {
		return nil
	}
	words := shown.words
	mention := shown.inline && strings.HasPrefix(rest[0], "-")
	if mention {
		names := regexp.MustCompile(`^( [A-Z]+…?)*`).FindString(strings.TrimPrefix(cmd.Use, cmd.Name()))
		words = slices.Concat(strings.Fields(cmd.CommandPath())[1:], strings.Fields(names), rest)
	}
	err := c.run(cmd, words)
	if err == nil || strings.Contains(err.Error(), "unknown flag") {
		return err
	}
	if slices.Contains(rest, "…") || slices.Contains(rest, "...") || slices.Contains(rest, "$@") {
		return nil
	}
	// A mention may lack anything but --reason, which readers would not think of.
	blamed, _, _ := strings.Cut(err.Error(), ": ")
	if mention && !slices.Contains(rest[:len(rest)-1], blamed) && !strings.Contains(err.Error(), "--reason") {
		return nil
	}
	return err
}

var placeholder = regexp.MustCompile(`\$\([^)]*\)|\$\{?\w+\}?|\b[A-Z]+(-[A-Z]+)*(…|\b)`)

// withSamples returns the words of a command with samples for placeholders and variables, and paths below dir.
func withSamples(words []string, dir string) (args []string) {
	samples := map[string]string{
		"N": "2", "M": "3", "K": "2", "WEIGHT": "0.5", "NODE": "n1", "$node": "n1", "HOST": "127.0.0.1", "PORT": "7400",
		"TIME": "1m", "SIZE": "1GiB", "VERSION": "5d41b0a8c3e7", "ROLE": "read",
	}
	for _, word := range words {
		word = strings.Replace(word, "KEY=VALUE", "cooldown=1m", 1)
		word = placeholder.ReplaceAllStringFunc(word, func(name string) string {
			return cmp.Or(samples[strings.TrimSuffix(name, "…")], "sample")
		})
		word = regexp.MustCompile(`(^|=)(~|\.\.)?/`).ReplaceAllString(word, "${1}"+dir+"/")
		args = append(args, strings.ReplaceAll(word, "../", ""))
	}
	return args
}

// run runs a command in an empty directory, and returns its error if the command line is to blame. Commands that
// would listen or start processes are stopped after their checks.
func (c checker) run(cmd *cobra.Command, words []string) error {
	dir := c.t.TempDir()
	c.t.Chdir(dir)
	p := &kit.Program{
		Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, Network: c.connect,
		Environ:      []string{"HOLDFAST_ADDR=" + c.Node(1).HTTPAddr(), "HOME=" + dir},
		Hostname:     func() (string, error) { return "host-1", nil },
		Executable:   func() (string, error) { return "", os.ErrNotExist },
		AbortOnPanic: runtime.Goexit, // the agent calls it between its checks and its start
	}
	root := rootCommand(p)
	args := withSamples(words, dir)
	flagsEnd := slices.Index(append(args, "--"), "--")
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	switch strings.Fields(cmd.CommandPath() + " -")[1] {
	case "run", "proxy":
		args = slices.Insert(args, flagsEnd, "--timeout=-1s")
	case "dev":
		args = slices.Insert(args, flagsEnd, "--base-port", c.takenPort)
	case "bench", "sim", "completion": // they compute for a long time, or print to the real stdout
		found, _, _ := root.Find(args)
		found.RunE = func(*cobra.Command, []string) error { return nil }
	}
	root.SetArgs(args)
	root.SetIn(p.Stdin)
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = root.ExecuteContext(ctx)
	}()
	<-done

	var wrong *kit.UsageError
	if !errors.As(err, &wrong) && !kit.IsCode(err, api.Invalid) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if lacksContext.MatchString(err.Error()) {
		return nil
	}
	return errors.New(strings.ReplaceAll(err.Error(), dir+string(filepath.Separator), "/"))
}

// lacksContext matches errors about what the test withholds from a command, or what its cluster does not have.
var lacksContext = regexp.MustCompile(`no such file|--timeout: -1s|HOLDFAST_NODE_ID is not set|standard input|` +
	`no node is in|is not a voter|no other voter|is not the id of this cluster|Last-Event-ID|made for another change`)
