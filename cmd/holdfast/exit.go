package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
)

// Exit codes.
const (
	exitDone    = 0
	exitFailed  = 1 // a retry may help
	exitUsage   = 2
	exitRefused = 3 // by the cluster; a retry does not help
)

// usageError is an error of the command line.
type usageError struct{ err error }

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// usage returns a usageError.
func usage(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// exit prints err and returns the exit code. The message is one line, except that copies
// that differ have a line each.
func (p *program) exit(err error) int {
	if err == nil {
		return exitDone
	}
	code := exitFailed
	var wrong *usageError
	var problem *api.Problem
	switch {
	case errors.As(err, &wrong), errors.Is(err, levelcap.ErrTooLow):
		code = exitUsage
	case errors.As(err, &problem) && refused(problem), errors.Is(err, cluster.ErrRemoved):
		code = exitRefused
	}
	text := strings.Join(strings.Fields(advise(err)), " ")
	if isCode(err, api.CopiesDiffer) {
		text = strings.NewReplacer(": ", ":\n  ", "), ", "),\n  ", "; ", ";\n  ").Replace(text)
	}
	fmt.Fprintln(p.stderr, strings.Join(fold("holdfast: "+text, columns(p.stderr)), "\n"))
	return code
}

// refused reports whether a retry would get the same answer.
func refused(p *api.Problem) bool {
	return p.Code == api.Unsupported || p.Status < http.StatusInternalServerError && !p.Code.Retryable()
}

// advise returns the text of an error, and what to do about it if the error does not say.
func advise(err error) string {
	var link *url.Error
	var problem *api.Problem
	switch {
	case errors.Is(err, context.Canceled):
		return "interrupted"
	case errors.As(err, &problem) && problem.Code == api.OutcomeUnknown:
		return "no answer was received, and the change may have been made: check before you try again (outcome-unknown)"
	case adviseTLS(err) != "":
		return adviseTLS(err)
	case errors.As(err, &link):
		return fmt.Sprintf(`no node answered: %v. Name the cluster with --addr or HOLDFAST_ADDR, or start one with "holdfast dev"`, link.Err)
	}
	return strings.NewReplacer("?timeout=", "--timeout", "?consistency=", "--consistency ").Replace(err.Error())
}

// nameFlag replaces the name of the field in a refusal, such as spec.min_ready, by the flag that
// the user typed.
func nameFlag(cmd *cobra.Command, err error) error {
	var p *api.Problem
	if !errors.As(err, &p) || p.Field == "" {
		return err
	}
	field := strings.TrimPrefix(string(p.Field), "spec.")
	flag := cmd.Flags().Lookup(flagOf(field))
	if flag == nil {
		return err
	}
	named := *p
	named.Field = api.NullString("--" + flag.Name)
	named.Detail = strings.TrimPrefix(strings.TrimPrefix(p.Detail, "spec."), field+": ")
	return &named
}

// arguments returns a check against a usage line: NAME is required, [NAME] is optional,
// and NAME… may be repeated.
func arguments(use string) cobra.PositionalArgs {
	names := strings.Fields(use)[1:]
	return func(cmd *cobra.Command, args []string) error {
		endless := len(names) > 0 && strings.HasSuffix(names[len(names)-1], "…")
		switch {
		case len(args) < len(names) && !strings.HasPrefix(names[len(args)], "["):
			return usage("%s is missing: %s", strings.TrimSuffix(names[len(args)], "…"), cmd.UseLine())
		case len(args) > len(names) && !endless:
			return usage("unexpected argument %q: %s", args[len(names)], cmd.UseLine())
		}
		return nil
	}
}
