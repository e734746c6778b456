package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// checkLogs fails if an agent or adapter of the job in dir has logged something alarming.
func checkLogs(dir string) error {
	ofRun, _ := filepath.Glob(filepath.Join(dir, "*", "agent.log"))
	ofExample, _ := filepath.Glob(filepath.Join(dir, "machines", "*", "log"))
	var failures error
	for _, name := range append(ofRun, ofExample...) {
		text, err := os.ReadFile(name)
		if alarm := procs.Alarm(string(text), false); alarm != "" {
			err = fmt.Errorf("%s has: %s", name, alarm)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

const causeFile = "cause.txt"

// saveCause keeps the first line of a job's failure, if any, for the end of the run. By then, the output of the
// other jobs has pushed it off the screen.
func saveCause(dir string, failure error) {
	if failure == nil || dir == "" {
		return
	}
	line, _, _ := strings.Cut(failure.Error(), "\n")
	line = strings.TrimSuffix(line, ":")
	_ = os.WriteFile(filepath.Join(dir, causeFile), []byte(line), 0o600) // the job fails without it too
}

// savedCause returns what [saveCause] has kept, or nil.
func savedCause(dir string) error {
	if line, _ := os.ReadFile(filepath.Join(dir, causeFile)); len(line) > 0 {
		return errors.New(string(line))
	}
	return nil
}
