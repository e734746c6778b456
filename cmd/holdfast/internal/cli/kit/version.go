package kit

import (
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/source"
)

// BuildVersion returns the version that the linker has set, or else that of the source.
func (p *Program) BuildVersion() string {
	if p.Version != "" {
		return p.Version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return source.Version
	}
	return versionOf(source.Version, info.Main.Version)
}

// versionOf returns the version of a build. tree is the version of its source. module is the version that Go has
// recorded: a tag, a pseudo-version with the time and the hash of a commit, or "(devel)" without git.
//
// The time and the hash follow the version, unless the tree is an unchanged release. deploy/version.sh has the
// same rule.
func versionOf(tree, module string) string {
	module, dirty := strings.CutSuffix(module, "+dirty")
	var details []string
	commit := regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{8})[0-9a-f]{4}$`).FindStringSubmatch(module)
	if commit != nil && (dirty || strings.HasSuffix(tree, "-dev")) {
		details = append(details, commit[1], "g"+commit[2])
	}
	if dirty {
		details = append(details, "dirty")
	}
	if details == nil {
		return tree
	}
	return tree + "+" + strings.Join(details, ".")
}
