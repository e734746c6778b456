//go:build e2e && linux

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
)

var (
	// A command in an advice ends with its quotes, or with its clause.
	advisedCommand = regexp.MustCompile("holdfast ([a-z].*?)(?:[\"`]|[.,;] |\\.?(?:$|\n))")
	placeholder    = regexp.MustCompile(`\b[A-Z]+\b`)
	// Commands that change nothing.
	inquiry = regexp.MustCompile(`^(\w+ (list|show|explain|peers|deleted)|decisions|audit)\b|` +
		`^\w+ (orphans|versions|grant) \S+$|--dry-run`)
)

// outcome is what became of an advised command.
type outcome int

const (
	adviceNotTaken outcome = iota // it would change something, and the runbook goes another way
	adviceAccepted
	adviceRefused
)

// commands returns the commands in the text of a finding, with the known placeholders filled in.
func (d *drill) commands(f *api.Finding) (all []string) {
	fill := func(word string) string {
		switch {
		case word == "CHAIN" && f.Chain != "":
			return string(f.Chain)
		case word == "NODE" && len(f.Nodes) > 0:
			return f.Nodes[0]
		case d.values[word] != "":
			return d.values[word]
		}
		return word
	}
	for _, match := range advisedCommand.FindAllStringSubmatch(f.Cause+"\n"+string(f.Advice), -1) {
		all = append(all, placeholder.ReplaceAllStringFunc(match[1], fill))
	}
	return all
}

// findings returns what `holdfast status` finds.
func (d *drill) findings() ([]api.Finding, error) {
	out, failure := d.holdfast("status", "-o", "json") // without a leader, it prints and fails
	var status api.ClusterStatus
	err := json.NewDecoder(strings.NewReader(out)).Decode(&status)
	if err != nil || status.Node == "" {
		return nil, errors.Join(errors.New("no status"), failure, err)
	}
	return status.Findings, nil
}

// look is findings. It also notes each command that is advised for the first time, and runs it if it
// changes nothing.
func (d *drill) look() ([]api.Finding, error) {
	d.t.Helper()
	found, err := d.findings()
	for _, f := range found {
		for _, command := range d.commands(&f) {
			if _, seen := d.advice[command]; seen {
				continue
			}
			d.t.Logf("status: %s %s %s", f.Title, f.Cause, f.Advice)
			d.advice[command] = adviceNotTaken
			if inquiry.MatchString(command) {
				d.take(command)
			}
		}
	}
	return found, err
}

// take runs an advised command. A refusal fails the test, unless the advice has ended meanwhile. Only a
// grant is repeated: status advises it "if that lasts", and copies take a moment to seal.
func (d *drill) take(command string) {
	d.t.Helper()
	d.watch("holdfast "+command+" is accepted", func() error {
		out, err := d.try(command)
		switch {
		case err == nil || previewsGrant(command, out, err):
			d.advice[command] = max(d.advice[command], adviceAccepted)
		case !d.advises(command):
			delete(d.advice, command)
		case strings.HasPrefix(command, "chain grant"):
			return err
		default:
			d.advice[command] = adviceRefused
			d.t.Errorf("status advises a command that is refused: %v", err)
		}
		return nil
	})
}

// previewsGrant reports whether a command has said what a grant would lose. That ends with exit code 3.
func previewsGrant(command, out string, err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == 3 && inquiry.MatchString(command) &&
		strings.Contains(out, "--allow-data-loss")
}

func (d *drill) advises(command string) bool {
	found, err := d.findings()
	return err != nil || slices.ContainsFunc(found, func(f api.Finding) bool {
		return slices.Contains(d.commands(&f), command)
	})
}

// sees waits until status has a finding of a kind that concerns all the given nodes.
func (d *drill) sees(kind string, nodes ...int) *api.Finding {
	d.t.Helper()
	return d.seesOne(kind, func(f *api.Finding) bool {
		missing := func(i int) bool { return !slices.Contains(f.Nodes, nodeID(i)) }
		return f.Kind == kind && !slices.ContainsFunc(nodes, missing)
	})
}

func (d *drill) seesOne(what string, matches func(*api.Finding) bool) (finding *api.Finding) {
	d.t.Helper()
	d.watch("status finds "+what, func() error {
		found, err := d.look()
		for _, f := range found {
			if matches(&f) {
				finding = &f
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("it finds %+v", found))
	})
	return finding
}

// advised returns the command of a finding that contains some words.
func (d *drill) advised(f *api.Finding, words string) string {
	d.t.Helper()
	for _, command := range d.commands(f) {
		if strings.Contains(command, words) {
			return command
		}
	}
	d.t.Fatalf("status does not advise %q: %+v", words, f)
	return ""
}

// follow runs the command of a finding that contains some words, as status has printed it.
func (d *drill) follow(f *api.Finding, words string) {
	d.t.Helper()
	d.take(d.advised(f, words))
}
