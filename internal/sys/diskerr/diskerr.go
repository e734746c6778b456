package diskerr

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// Environmental reports whether err is caused by the environment of a file, which may be intact.
func Environmental(err error) bool { return denied(err) || remedy(err) != "" }

// Full reports whether err says that a file cannot grow: the volume is full, or a quota or the limit on
// the size of files is reached.
func Full(err error) bool { return is(err, syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG) }

// Explain adds what to do to an environmental error that names one of the directories, or a file in
// it. It returns other errors unchanged.
func Explain(err error, dirs ...string) error {
	if !Environmental(err) {
		return err
	}
	i := slices.IndexFunc(dirs, func(dir string) bool { return dir != "" && names(err, dir) })
	switch {
	case i < 0:
		return err
	case denied(err):
		return fmt.Errorf("%w; %s", err, access(dirs[i]))
	}
	return fmt.Errorf("%w; %s", err, remedy(err))
}

// names reports whether err is about dir or a file in it.
func names(err error, dir string) bool {
	clean := filepath.Clean(dir)
	return slices.ContainsFunc([]string{clean + "/", clean + ":", dir + ":"}, func(path string) bool {
		return strings.Contains(err.Error(), " "+path)
	})
}

// is reports whether err has one of the causes. raft and bbolt pass on only the text of some errors.
func is(err error, causes ...syscall.Errno) bool {
	return err != nil && slices.ContainsFunc(causes, func(cause syscall.Errno) bool {
		return errors.Is(err, cause) || strings.Contains(err.Error(), ": "+cause.Error())
	})
}

func denied(err error) bool { return is(err, syscall.EACCES, syscall.EPERM) }

// remedy returns the advice for all causes but permissions, or "".
func remedy(err error) string {
	switch {
	case is(err, syscall.ENOSPC, syscall.EDQUOT):
		return "the volume is full: enlarge it, or move files of other programs away, and try again"
	case is(err, syscall.EFBIG):
		return "raise the limit on the size of files (ulimit -f), and try again"
	case is(err, syscall.EROFS):
		return "the volume is read-only: mount it writable, and try again; if it became read-only by itself, the kernel's log says why"
	case is(err, syscall.EMFILE, syscall.ENFILE):
		return "raise the limit on open files (ulimit -n, or LimitNOFILE under systemd), and try again"
	case is(err, syscall.ENOMEM):
		return "give the process more memory or address space (ulimit -v), and try again"
	case is(err, syscall.ENOLCK, syscall.EWOULDBLOCK):
		return "stop the process that has locked the file, or use a volume that supports locks, and try again"
	}
	return ""
}

// access returns the advice for a file in dir that this process may not use.
func access(dir string) string {
	self := os.Geteuid()
	owner, err := Owner(dir)
	give := fmt.Sprintf("chown -R %s %s && chmod -R u+rwX %[2]s", shell.Word(User(self)), shell.Path(dir))
	switch {
	case err != nil:
		return fmt.Sprintf("give user %s permission to reach and create %s", User(self), dir)
	case owner != self:
		return fmt.Sprintf("%s belongs to user %s: run this as that user, or, if the node is to run as %s: %s", dir, User(owner), User(self), give)
	}
	return fmt.Sprintf("user %s needs permission to read and write all files in %s; to give it, run as root: %s", User(self), dir, give)
}

// Owner returns the id of the user that a file belongs to.
func Owner(path string) (int, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, &fs.PathError{Op: "stat", Path: path, Err: errors.ErrUnsupported}
	}
	return int(stat.Uid), nil
}

// User returns the name of a user, or its id if it has none.
func User(id int) string {
	if u, err := user.LookupId(strconv.Itoa(id)); err == nil {
		return u.Username
	}
	return strconv.Itoa(id)
}
