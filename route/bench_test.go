package route_test

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/route"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// BenchmarkLookup looks up one of 1,000 chains, from all cores.
func BenchmarkLookup(b *testing.B) {
	slots := route.Slots("tenant", 1000)
	chains := slots.Chains()
	dir := closedDirectory(b, slots)
	for name, look := range map[string]func(string) bool{
		"owner":   func(chain string) bool { _, ok := dir.Owner(chain); return ok },
		"holders": func(chain string) bool { return len(dir.Holders(chain)) == 3 },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				for i := 0; pb.Next(); i++ {
					if !look(chains[i%len(chains)]) {
						b.Error("not found")
						return
					}
				}
			})
		})
	}
}

// closedDirectory returns a directory that knows the owner and three copies of each chain. Its cluster has stopped,
// and so takes no processor time from the lookups.
func closedDirectory(b *testing.B, slots route.SlotMap) *route.Directory {
	cluster := testcluster.Start(b, testcluster.Options{Config: withService})
	if err := slots.Create(b.Context(), cluster.Client(), api.Spec{Desired: new(3), Owned: new(true)}); err != nil {
		b.Fatal(err)
	}
	dir, err := route.Open(b.Context(), cluster.Client(), route.Options{})
	if err != nil {
		b.Fatal(err)
	}
	cluster.WaitFor("an owner and three copies of each chain", 5*time.Minute, func() bool {
		return !slices.ContainsFunc(slots.Chains(), func(chain string) bool {
			_, owned := dir.Owner(chain)
			return !owned || len(dir.Holders(chain)) != 3
		})
	})
	dir.Close()
	for _, i := range cluster.Nodes() {
		cluster.Kill(i)
	}
	return dir
}
