//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// The transcripts of each page of the manual print what the page shows. They run in order, in one shell and an
// empty directory, against a new `holdfast dev`. CONTRIBUTING.md describes the convention.
func TestManualRuns(t *testing.T) {
	t.Parallel()
	tests := testNames(t)
	var all sync.WaitGroup
	turns := make(chan struct{}, pagesAtOnce)
	for _, folder := range []string{"build", "operate", "concepts", "start"} {
		for _, file := range filesOf(t, "../docs/"+folder+"/*.md") {
			turns <- struct{}{}
			all.Go(func() {
				defer func() { <-turns }()
				t.Run(strings.TrimSuffix(filepath.Base(file), ".md"), func(t *testing.T) { runPage(t, file, tests) })
			})
		}
	}
	all.Wait()
}
