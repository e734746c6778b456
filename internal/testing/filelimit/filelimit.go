package filelimit

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// childVariable is set in the process that runs the test.
const childVariable = "HOLDFAST_TEST_FILE_LIMIT"

// Run runs the body of a top-level test in a new process, in which no file may have more than maxBytes.
func Run(t *testing.T, maxBytes uint64, body func()) {
	t.Helper()
	if os.Getenv(childVariable) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), childVariable+"=1", "GORACE=atexit_sleep_ms=0")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: maxBytes, Max: maxBytes}); err != nil {
		t.Fatal(err)
	}
	body()
}
