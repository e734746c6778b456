package compat

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// buildProbed builds the program of the tree in dir with testdata/probe.go added, and returns its
// path. The tree is not changed.
func buildProbed(ctx context.Context, dir, scratch string) (string, error) {
	probe, err := filepath.Abs("testdata/probe.go")
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{"cmd/holdfast/probe.go": probe}})
	if err != nil {
		return "", err
	}
	overlay, bin := filepath.Join(scratch, "overlay.json"), filepath.Join(scratch, "holdfast")
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return "", err
	}
	args := slices.Concat([]string{"build", "-overlay", overlay, "-ldflags=-s", "-o", bin}, buildFlags(), []string{"./cmd/holdfast"})
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Env = dir, buildEnv()
	_, err = output(cmd)
	return bin, err
}

// addCommands adds the commands and flags of a program from buildProbed.
func (f facts) addCommands(ctx context.Context, bin string) error {
	out, err := output(exec.CommandContext(ctx, bin, "compat-probe"))
	if err != nil {
		return err
	}
	return json.Unmarshal(out, &f)
}
