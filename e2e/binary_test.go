//go:build e2e

package e2e

import (
	"bytes"
	"os"
	"reflect"
	"runtime"
	"testing"

	"github.com/spf13/cobra"
)

// The linker must drop the methods that nothing calls. It keeps all exported ones if any code may
// look a method up by reflection, as a template does, and the program then grows by a quarter.
func TestBinaryLacksUnusedMethods(t *testing.T) {
	program, err := os.ReadFile(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	// Even a stripped program has the names of its functions, for stack traces.
	has := func(method any) bool {
		name := runtime.FuncForPC(reflect.ValueOf(method).Pointer()).Name()
		return bytes.Contains(program, []byte(name))
	}
	if !has((*cobra.Command).ExecuteC) {
		t.Fatal("the program lacks the name of a method that it calls")
	}
	if has((*cobra.Command).GenFishCompletionFile) {
		t.Error("the program has a method that nothing calls; to find the cause, run\n" +
			"go build -ldflags=-dumpdep -o /dev/null ./cmd/holdfast 2>&1 | grep ReflectMethod")
	}
}
