package route

import (
	"sync"

	"github.com/holdfast-cluster/holdfast/api/client"
)

// endings are the functions that wait for the end of an ownership.
type endings struct {
	mu      sync.Mutex
	byChain map[string]map[*ending]struct{}
}

type ending struct {
	token uint64
	f     func()
}

// AfterOwner calls f, in a goroutine of its own, once the directory knows that the owner with this
// token no longer owns the chain. Use it to end a connection that would else stay with an earlier owner.
// Call stop when f is no longer needed; it does not wait for f.
func (d *Directory) AfterOwner(chain string, token uint64, f func()) (stop func()) {
	e := &ending{token, f}
	d.endings.mu.Lock()
	defer d.endings.mu.Unlock()
	if d.ended(chain, token) {
		go f()
		return func() {}
	}
	if d.endings.byChain[chain] == nil {
		d.endings.byChain[chain] = map[*ending]struct{}{}
	}
	d.endings.byChain[chain][e] = struct{}{}
	return func() {
		d.endings.mu.Lock()
		defer d.endings.mu.Unlock()
		d.endings.remove(chain, e)
	}
}

// remove requires mu.
func (all *endings) remove(chain string, e *ending) {
	if delete(all.byChain[chain], e); len(all.byChain[chain]) == 0 {
		delete(all.byChain, chain)
	}
}

// ended reports whether an ownership is over. The map may not have reached its beginning yet: a token is
// the revision of its grant.
func (d *Directory) ended(chain string, token uint64) bool {
	reached := d.revision.Load() >= token // before the entry, which is at least as new
	now := d.find(chain).owner.Token
	return now > token || reached && now != token
}

// callEndings calls the functions whose ownership has ended with an update. After a reset, that may be
// any of them.
func (d *Directory) callEndings(u *client.Update, reset bool) {
	d.endings.mu.Lock()
	defer d.endings.mu.Unlock()
	check := func(chain string) {
		for e := range d.endings.byChain[chain] {
			if d.ended(chain, e.token) {
				d.endings.remove(chain, e)
				go e.f()
			}
		}
	}
	if reset {
		for chain := range d.endings.byChain {
			check(chain)
		}
		return
	}
	for i := range u.Owners {
		check(u.Owners[i].Chain)
	}
	for _, chain := range u.Deleted {
		check(chain)
	}
}
