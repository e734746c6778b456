package compat

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// cliDir has the commands. Up to 0.4.0, they are in package main.
const cliDir = "cmd/holdfast/internal/cli"

// writeProbe adapts testdata/probe.go to the tree in dir. It returns the place of the probe in that tree,
// and the file in scratch that has its text.
func writeProbe(dir, scratch string) (place, file string, err error) {
	text, err := os.ReadFile("testdata/probe.go")
	if err != nil {
		return "", "", err
	}
	place = "cmd/holdfast/probe.go"
	if _, err := os.Stat(filepath.Join(dir, cliDir)); err == nil {
		place = cliDir + "/probe.go"
		text = []byte(strings.NewReplacer(
			"package main", `package cli; import "`+module+"/"+cliDir+`/kit"`,
			"new(program).rootCommand()", "rootCommand(new(kit.Program))",
		).Replace(string(text)))
	}
	file = filepath.Join(scratch, "probe.go")
	return place, file, os.WriteFile(file, text, 0o600)
}

// buildProbed builds the program of the tree in dir with testdata/probe.go added, and returns its
// path. The tree is not changed.
func buildProbed(ctx context.Context, dir, scratch string, flags []string) (string, error) {
	place, probe, err := writeProbe(dir, scratch)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{place: probe}})
	if err != nil {
		return "", err
	}
	overlay, bin := filepath.Join(scratch, "overlay.json"), filepath.Join(scratch, "holdfast")
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return "", err
	}
	args := slices.Concat([]string{"build", "-overlay", overlay, "-ldflags=-s", "-o", bin}, flags)
	cmd := exec.CommandContext(ctx, "go", append(args, "./cmd/holdfast")...)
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
