package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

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
