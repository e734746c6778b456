package condition

import "strings"

// Quote returns a stored condition as it must be typed, so that a value such as a,b stays whole. It
// leaves other text as it is.
func Quote(expr string) string {
	t := stored(expr)
	key, _ := cutKey(expr)
	_, quoted := unquote(t.value)
	if !t.equates() || key != t.key || quoted || strings.IndexAny(t.value, "= ") == 0 {
		return expr
	}
	return t.typed()
}
