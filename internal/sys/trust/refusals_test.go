package trust

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A long failure of TLS neither counts as a refused token, nor uses up the patience for one.
func TestTokenIsJudgedApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRefusals(3)
		r.Failed(0, http.ErrSchemeMismatch)
		r.Failed(1, http.ErrSchemeMismatch)
		r.Denied(2, errors.New("unauthorized"))
		time.Sleep(time.Hour)
		if err := r.Err(0); err == nil || errors.Is(err, ErrDenied) {
			t.Errorf("one server refuses the token: got %v", err)
		}
		r.Denied(1, errors.New("unauthorized"))
		if !errors.Is(r.Err(0), ErrDenied) || errors.Is(r.Err(Patience), ErrDenied) {
			t.Errorf("two begin to refuse it: got %v, and with patience %v", r.Err(0), r.Err(Patience))
		}
	})
}

// A failure of TLS is reported at once, every minute, and when it is over.
func TestReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRefusals(1)
		var failing []bool
		stop := Report(t.Context(), func() error { return r.Err(0) }, func(cause error) {
			failing = append(failing, cause != nil)
		})
		r.Failed(0, http.ErrSchemeMismatch)
		time.Sleep(150 * time.Second)
		r.Accepted()
		time.Sleep(time.Hour)
		stop()
		if want := []bool{true, true, true, false}; !slices.Equal(failing, want) {
			t.Errorf("got %v, want %v", failing, want)
		}
	})
}
