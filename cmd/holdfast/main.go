package main

import "github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli"

// version is set by the linker.
var version string

func main() {
	cli.Main(version)
}
