package kit

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
)

// Exit codes.
const (
	ExitDone    = 0
	ExitFailed  = 1 // a retry may help
	ExitUsage   = 2
	ExitRefused = 3 // by the cluster; a retry does not help
)

// UsageError is an error of the command line.
type UsageError struct{ err error }

func (e *UsageError) Error() string { return e.err.Error() }

func (e *UsageError) Unwrap() error { return e.err }

// Usage returns a UsageError.
func Usage(format string, args ...any) error { return &UsageError{fmt.Errorf(format, args...)} }

// Exit prints err and returns the exit code. The message is one line, except that copies
// that differ have a line each.
func (p *Program) Exit(err error) int {
	p.endOutput(p.Stdout, "")
	if err == nil {
		p.endOutput(p.Stderr, "")
		return ExitDone
	}
	code := ExitFailed
	var wrong *UsageError
	var problem *api.Problem
	switch {
	case errors.As(err, &wrong), errors.Is(err, levelcap.ErrTooLow):
		code = ExitUsage
	case errors.As(err, &problem) && Refused(problem), errors.Is(err, cluster.ErrRemoved):
		code = ExitRefused
	}
	text := strings.Join(strings.Fields(advise(err)), " ")
	if IsCode(err, api.CopiesDiffer) {
		text = strings.NewReplacer(": ", ":\n  ", "), ", "),\n  ", "; ", ";\n  ").Replace(text)
	}
	p.endOutput(p.Stderr, strings.Join(Fold("holdfast: "+text, Columns(p.Stderr)), "\n")+"\n")
	return code
}

// Refused reports whether a retry would get the same answer.
func Refused(p *api.Problem) bool {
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
	case AdviseTLS(err) != "":
		return AdviseTLS(err)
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
	flag := cmd.Flags().Lookup(FlagOf(field))
	if flag == nil {
		return err
	}
	named := *p
	named.Field = api.NullString("--" + flag.Name)
	named.Detail = strings.TrimPrefix(strings.TrimPrefix(p.Detail, "spec."), field+": ")
	return &named
}

// Arguments returns a check against a usage line: NAME is required, [NAME] is optional,
// and NAME… may be repeated.
func Arguments(use string) cobra.PositionalArgs {
	names := strings.Fields(use)[1:]
	return func(cmd *cobra.Command, args []string) error {
		endless := len(names) > 0 && strings.HasSuffix(names[len(names)-1], "…")
		switch {
		case len(args) < len(names) && !strings.HasPrefix(names[len(args)], "["):
			return Usage("%s is missing: %s", strings.TrimSuffix(names[len(args)], "…"), cmd.UseLine())
		case len(args) > len(names) && !endless:
			return Usage("unexpected argument %q: %s", args[len(names)], cmd.UseLine())
		}
		return nil
	}
}

// IsCode reports whether err is an answer of the cluster with that code.
func IsCode(err error, code api.Code) bool {
	var p *api.Problem
	return errors.As(err, &p) && p.Code == code
}

// namePools adds the names of the pools to an error about an unknown one, which may be a typo.
func (s *Session) namePools(ctx context.Context, err error) error {
	const namesMax = 5
	if !IsCode(err, api.UnknownPool) {
		return err
	}
	pools, _ := s.Pools(ctx, client.At(api.Stale)) // without them, the error stays as it is
	var names []string
	for i := range pools {
		if !pools[i].Deleted {
			names = append(names, pools[i].ID)
		}
	}
	switch {
	case len(names) == 0:
		return err
	case len(names) > namesMax:
		return fmt.Errorf("%w; to see all pools: holdfast pool list", err)
	}
	return fmt.Errorf("%w; the cluster has %s", err, List(names))
}

// FlagOf returns the name of the flag for a field of a request.
func FlagOf(key string) string {
	switch key {
	case "size_bytes":
		return "size"
	case "labels":
		return "label"
	case "uses":
		return "use"
	}
	return strings.ReplaceAll(key, "_", "-")
}
