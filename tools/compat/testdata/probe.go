package main

// Package compat adds this file to the program. With the argument compat-probe, the program then
// prints facts about its commands and flags. The help texts lack the types of the flags.

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func init() {
	if len(os.Args) != 2 || os.Args[1] != "compat-probe" {
		return
	}
	facts := map[string]string{}
	probeCommand(facts, "holdfast", new(program).rootCommand())
	if err := json.NewEncoder(os.Stdout).Encode(facts); err != nil {
		panic(err)
	}
	os.Exit(0)
}

func probeCommand(facts map[string]string, path string, cmd *cobra.Command) {
	facts["command "+path] = ""
	for n := range 6 {
		if cmd.ValidateArgs(slices.Repeat([]string{"x"}, n)) == nil {
			facts[fmt.Sprintf("command %s with %d arguments", path, n)] = ""
		}
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	add := func(f *pflag.Flag) {
		name := "flag " + path + " --" + f.Name
		facts[name] = f.Value.Type()
		facts[name+" default"] = f.DefValue
		facts[name+" without a value"] = f.NoOptDefVal
		if f.Shorthand != "" {
			facts[name+" shorthand"] = f.Shorthand
		}
		if f.Annotations[cobra.BashCompOneRequiredFlag] == nil {
			facts[name+" is optional"] = ""
		}
	}
	cmd.InheritedFlags().VisitAll(add)
	cmd.LocalFlags().VisitAll(add)
	for _, child := range cmd.Commands() {
		for _, name := range append([]string{child.Name()}, child.Aliases...) {
			probeCommand(facts, path+" "+name, child)
		}
	}
}
