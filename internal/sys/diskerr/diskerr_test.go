package diskerr

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

// Each cause gets its own advice, also if a library has kept only the text of the error. Errors that
// may mean damage, and those about other things than the directory, get none.
func TestExplain(t *testing.T) {
	dir := t.TempDir()
	for cause, want := range map[error]string{
		syscall.EACCES: "chown -R", syscall.EPERM: "chown -R", syscall.ENOSPC: "is full", syscall.EDQUOT: "is full",
		syscall.EROFS: "mount it writable", syscall.EMFILE: "ulimit -n", syscall.ENFILE: "ulimit -n",
		syscall.EFBIG: "ulimit -f", syscall.ENOMEM: "more memory", syscall.ENOLCK: "locks",
		syscall.EIO: "", syscall.ENOENT: "", io.ErrUnexpectedEOF: "",
	} {
		whole := &fs.PathError{Op: "open", Path: dir + "/raft/log.db", Err: cause}
		for _, err := range []error{whole, errors.New("a library: " + whole.Error())} {
			got := Explain(err, "", "/other", dir)
			advice := strings.TrimPrefix(got.Error(), err.Error())
			if !errors.Is(got, err) || !strings.Contains(advice, want) || (advice == "") != (want == "") || Environmental(err) != (want != "") {
				t.Errorf("%v: got %q, want %q", err, advice, want)
			}
		}
	}
	port := fmt.Errorf("bind HTTP address :80: %w", syscall.EACCES)
	if got := Explain(port, dir); got.Error() != port.Error() {
		t.Errorf("got %v", got)
	}
	if got := Explain(nil, dir); got != nil {
		t.Errorf("got %v for no error", got)
	}
}
