package reference

import "testing"

// Every limit is complete and stated once, and the limits of a group follow each other.
func TestLimitsAreComplete(t *testing.T) {
	names, groups, last := map[[2]string]bool{}, map[string]bool{}, ""
	for _, l := range Limits() {
		key := [2]string{l.Group, l.Name}
		if l.Name == "" || l.Value == "" || l.Past == "" || names[key] || groups[l.Group] && l.Group != last {
			t.Errorf("%+v is incomplete, repeated or apart from its group", l)
		}
		names[key], groups[l.Group], last = true, true, l.Group
	}
}
