package leasectx

import "context"

type key struct{}

// With returns a context for which [Valid] calls valid.
func With(ctx context.Context, valid func() bool) context.Context {
	return context.WithValue(ctx, key{}, valid)
}

// Valid reports whether neither ctx nor its lease, if it has one, has ended.
func Valid(ctx context.Context) bool {
	valid, ok := ctx.Value(key{}).(func() bool)
	return ctx.Err() == nil && (!ok || valid())
}
