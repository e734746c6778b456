// Strictgo is the go command, except that "strictgo test" fails if a test is skipped for a reason
// that skips.txt does not list. CI gives it to make as GO, so that no test is lost to a missing
// program or privilege.
//
// It prints the result of each package as soon as it ends, the output of the tests that did not pass,
// and every 20 seconds what is still running. "strictgo -allow-skips test" does only that, for
// make test outside CI.
package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

//go:embed skips.txt
var expectedSkips string

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "strictgo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	allowSkips := len(args) > 0 && args[0] == "-allow-skips"
	if allowSkips {
		args = args[1:]
	}
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Stdin = os.Stdin
	cmd.Stderr = os.Stderr
	if len(args) == 0 || args[0] != "test" {
		cmd.Stdout = out
		return cmd.Run()
	}

	flags := 2
	if len(args) > 2 && args[1] == "-C" {
		flags += 2 // -C must be the first flag
	}
	cmd.Args = slices.Insert(cmd.Args, flags, "-json")
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	report := newReport(out, expectedSkips)
	err = report.read(events)
	report.listFailures()
	if err == nil && !allowSkips {
		err = report.checkSkips()
	}
	return errors.Join(err, cmd.Wait())
}
