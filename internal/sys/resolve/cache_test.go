package resolve

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// over returns a cache that asks the DNS of a simulated network, and a function that dials there.
func over(t *testing.T, network *simnet.Net) (*Cache, DialFunc) {
	host := network.Host("caller", "10.0.0.9")
	c := New(func(ctx context.Context, name string) ([]string, error) {
		all, err := host.Resolve(ctx, name+":0")
		for i := range all {
			all[i], _, _ = net.SplitHostPort(all[i])
		}
		return all, err
	})
	t.Cleanup(c.Close)
	return c, host.Dial
}

// While the name server is silent, only the first use of a name may wait, and briefly if the name is known.
// A name that was never known must fail as a dial does. The first new answer must replace the old one.
func TestSilentNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(1)
		defer network.Close()
		c, dial := over(t, network)
		expect := func(ip string, took time.Duration) {
			t.Helper()
			began := time.Now()
			if got, err := c.Lookup(t.Context(), "db"); !slices.Equal(got, []string{ip}) || time.Since(began) != took {
				t.Errorf("got %v, %v after %v; want %s after %v", got, err, time.Since(began), ip, took)
			}
		}
		network.DNS("db", "10.0.0.1")
		expect("10.0.0.1", 0)
		network.FailDNS(simnet.Silence)
		expect("10.0.0.1", knownWait)
		expect("10.0.0.1", 0)
		_, err := c.Dial(t.Context(), "other:80", dial)
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
			t.Errorf("an unknown name: %v", err)
		}
		time.Sleep(lookupMax)
		expect("10.0.0.1", 0)
		network.DNS("db", "10.0.0.2")
		network.FailDNS(simnet.NoOutage)
		time.Sleep(lookupMax)
		c.Lookup(t.Context(), "db")
		synctest.Wait()
		expect("10.0.0.2", 0)
	})
}

// An address that does not answer must delay the next one only briefly.
func TestDialTriesAllAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(1)
		defer network.Close()
		c, dial := over(t, network)
		network.Host("silent", "10.0.0.1")
		network.Cut("caller", "silent")
		network.Host("refusing", "10.0.0.2")
		if _, err := network.Host("db", "10.0.0.3").Listen(":80"); err != nil {
			t.Fatal(err)
		}
		network.DNS("db", "10.0.0.1", "10.0.0.2", "10.0.0.3")
		began := time.Now()
		conn, err := c.Dial(t.Context(), "db:80", dial)
		if err != nil || conn.RemoteAddr().String() != "10.0.0.3:80" || time.Since(began) > 2*nextAfter {
			t.Errorf("got %v, %v after %v", conn, err, time.Since(began))
		}
	})
}
