package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// TestErrorsAreJudged: only a known fault of one server costs a primary, and only damage costs a position.
func TestErrorsAreJudged(t *testing.T) {
	refusal := func(code, message, detail string) error {
		return &pgconn.PgError{Code: code, Message: message, Detail: detail}
	}
	judge := func(broken, damage bool, all ...error) {
		for _, err := range all {
			err = fmt.Errorf("cannot connect: %w", err)
			if isBroken(err) != broken || isDamage(err) != damage {
				t.Errorf("%v: broken is %t, and damage is %t", err, isBroken(err), isDamage(err))
			}
		}
	}
	judge(true, true,
		refusal("3D000", `database "postgres" does not exist`, `The database subdirectory "base/5" is missing.`),
		refusal("22023", `"base/5" is not a valid data directory`, ""),
		refusal("58P01", "konnte Datei »global/1262« nicht öffnen", ""),
		refusal("58030", "could not access status of transaction 7", `Could not read from file "pg_xact/0000".`),
		refusal("XX000", `relation mapping file "global/pg_filenode.map" contains invalid data`, ""),
		refusal("XX002", `index "pg_class_oid_index" contains unexpected zero page at block 0`, ""),
	)
	judge(true, false,
		refusal("42501", `could not open file "base/5/1259": Permission denied`, ""),
		refusal("57P03", "the database system is shutting down", ""),
		syscall.ECONNREFUSED,
	)
	judge(false, false,
		refusal("42501", "permission denied for schema holdfast", ""),
		refusal("42P01", `relation "logins" does not exist`, ""),
		refusal("22023", `invalid value for parameter "role"`, ""),
		refusal("28000", `role "postgres" is not permitted to log in`, ""),
		refusal("58P01", `could not access file "$libdir/pg_cron/x": No such file or directory`, ""),
		refusal("53100", `could not extend file "base/5/16385": No space left on device`, ""),
		refusal("XX000", "an extension has failed", ""),
		errors.Join(context.DeadlineExceeded, io.ErrUnexpectedEOF),
		syscall.EMFILE,
	)
}

// TestShortagesAreJudged: what the operating system denies counts against a machine. What clients or the catalog
// cause does not, and neither does the adapter's own lack of file descriptors.
func TestShortagesAreJudged(t *testing.T) {
	judge := func(want bool, all ...error) {
		for _, err := range all {
			if isShortage(err) != want {
				t.Errorf("%v: shortage is %t", err, !want)
			}
		}
	}
	judge(true,
		&pgconn.PgError{Code: "53200", Message: "out of memory"},
		&pgconn.PgError{Code: "53000", Message: `could not open file "base/5/1259"`},
		&pgconn.PgError{Code: "58030", Message: "could not map shared memory segment: Input/output error"},
		&pgconn.PgError{Code: "XX000", Message: "epoll_create1 failed: Too many open files"},
		io.ErrUnexpectedEOF,
		syscall.EAGAIN,
	)
	judge(false,
		nil,
		&pgconn.PgError{Code: "53300", Message: "sorry, too many clients already"},
		&pgconn.PgError{Code: "53200", Message: "out of shared memory", Hint: "Increase max_locks_per_transaction."},
		&pgconn.PgError{Code: "53100", Message: "could not write init file: No space left on device"},
		&pgconn.PgError{Code: "42501", Message: "permission denied for schema holdfast"},
		&pgconn.PgError{Code: "P0001", Message: "a trigger refuses the login"},
		errors.Join(context.DeadlineExceeded, io.ErrUnexpectedEOF),
		errAppRefused,
		syscall.EMFILE,
	)
}
