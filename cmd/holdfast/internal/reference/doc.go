// Package reference has what the generated pages of docs/reference state.
package reference
