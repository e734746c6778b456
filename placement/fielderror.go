package placement

import "fmt"

// FieldError says that one field of a request is invalid.
type FieldError struct {
	Field string // its name in the API
	Err   error
}

// FieldErrorf returns a [*FieldError] with a formatted cause.
func FieldErrorf(field, format string, args ...any) error {
	return &FieldError{Field: field, Err: fmt.Errorf(format, args...)}
}

// Error returns the field and the cause.
func (e *FieldError) Error() string { return e.Field + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *FieldError) Unwrap() error { return e.Err }
