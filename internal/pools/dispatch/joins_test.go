package dispatch

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// W14: of thousands of workers that join at once, a server admits a steady number each second. Each of the
// others is refused once, and admitted at the time that it was told.
func TestJoinPace(t *testing.T) {
	var pace joinPace
	began, admitted := time.Now(), 0
	var returns []time.Time
	for range 3000 {
		if wait, ok := pace.turn(began); ok {
			admitted++
		} else {
			returns = append(returns, began.Add(wait))
		}
	}
	if want := limits.JoinBurst + limits.JoinsPerSecond; admitted != want {
		t.Fatalf("%d are admitted within a second, want %d", admitted, want)
	}
	for i, at := range returns {
		if wait, ok := pace.turn(at); !ok || wait > 2*joinEvery {
			t.Fatalf("worker %d returns after %v; admitted: %t, after %v", i, at.Sub(began), ok, wait)
		}
	}
	if wait, ok := pace.turn(began.Add(time.Minute)); !ok || wait > 0 {
		t.Errorf("a lone join is admitted: %t, after %v", ok, wait)
	}
}
