package simulator

import (
	"strings"
	"testing"
)

func TestRatesAndRanges(t *testing.T) {
	const nodes = "name: a\nduration: 1m\nnodes: [{count: 3}]\n"
	s, err := Parse([]byte(nodes + "bandwidth: 10 MB/s\nconfig: {move_bandwidth: 1MB/s}\nchains: [{count: 1}]"))
	if err != nil || s.Bandwidth != 10e6 {
		t.Errorf("got %+v, %v", s, err)
	}
	for text, want := range map[string]string{
		"bandwidth: 100 Mb/s":        "looks like bits",
		"chains: [{count: 5000001}]": "5000001 is not within 1..5000000",
	} {
		if _, err := Parse([]byte(nodes + text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
