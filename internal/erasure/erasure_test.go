package erasure

import "testing"

// S38: a copy stays unless one of the proofs holds, and no proof outweighs an order to keep it.
func TestAllowed(t *testing.T) {
	for _, test := range []struct {
		facts Facts
		want  bool
	}{
		{Facts{}, false},
		{Facts{Obsolete: true}, true},
		{Facts{Obsolete: true, Unproven: true}, false},
		{Facts{Duplicate: true, Unproven: true}, true},
		{Facts{Released: true, Unproven: true}, true},
		{Facts{Released: true, Duplicate: true, Obsolete: true, Kept: true}, false},
		{Facts{Released: true, Duplicate: true, Obsolete: true, Guarded: true}, false},
	} {
		if got := Allowed(test.facts); got != test.want {
			t.Errorf("Allowed(%+v) = %t", test.facts, got)
		}
	}
}
