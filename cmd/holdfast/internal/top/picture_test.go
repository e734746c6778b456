package top

import "testing"

// Wide characters must not push a line past the terminal's edge, nor a column out of its place.
func TestWideCharacters(t *testing.T) {
	var p Picture
	p.add(20, span{plain, pad("東京", 6)}, span{plain, "|"})
	p.add(20, span{plain, pad("🚀🚀🚀🚀", 6)}, span{plain, "|"})
	p.add(7, span{plain, "東京都千代田区"})
	if got, want := p.Text(), "東京  |\n🚀🚀… |\n東京都…\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
