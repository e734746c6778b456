package main

import (
	"context"
	"errors"
	"testing"
)

// If the ownership ends while a statement runs, its result must not be answered: a read must be
// repeated, and a change is not acknowledged. Later statements must not run.
func TestNoAnswerAfterOwnership(t *testing.T) {
	owned := true
	tn := &tenant{owned: func() bool { return owned }, wake: make(chan struct{}, 1)}
	lose := func(context.Context) error { owned = false; return nil }
	if err := tn.use(t.Context(), lose); !errors.Is(err, errMoved) {
		t.Errorf("a read returned %v", err)
	}
	owned = true
	if _, err := tn.change(t.Context(), false, lose); !errors.Is(err, errUnknown) {
		t.Errorf("a change returned %v", err)
	}
	if _, err := tn.change(t.Context(), false, func(context.Context) error { return errors.New("it ran") }); !errors.Is(err, errMoved) {
		t.Errorf("a later change returned %v", err)
	}
}
