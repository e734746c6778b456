package top

import (
	"strings"
	"testing"
)

// While the TLS check of the nodes fails, the picture says why, and not that they are silent.
func TestShowsDistrust(t *testing.T) {
	text := Draw(&State{}, View{Width: 120, Silent: true, Distrust: "it has expired"}).Text()
	if !strings.Contains(text, "it has expired") || strings.Contains(text, "No node answers") {
		t.Errorf("it shows:\n%s", text)
	}
}
