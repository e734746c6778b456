package backup

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/api"
)

// Verified is what [Verify] has found in one backup. Error is set if its manifest or its snapshot
// cannot be used.
type Verified struct {
	Info
	Damaged []Problem `json:"damaged"` // chains whose file is missing or has other bytes
}

// Verify reads every byte of the backup with that id or number; "" = of all. It changes nothing. It
// returns both results and an error if one is damaged, or none is complete.
func Verify(ctx context.Context, path, which string, progress func(Progress)) ([]Verified, error) {
	d := dir(path)
	unlock, err := d.lockForReading()
	if err != nil {
		return nil, err
	}
	defer unlock()
	ids, err := d.backups()
	if err == nil && which != "" {
		which, err = d.choose(which)
		ids = []string{which}
	}
	if err != nil {
		return nil, err
	}
	v := &verifier{dir: d, progress: progress, checked: map[blob]error{}}
	var all []Verified
	for _, id := range ids {
		all = append(all, v.backup(ctx, id))
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	return all, verdict(all)
}

func verdict(all []Verified) error {
	for _, v := range slices.Backward(all) {
		switch {
		case v.Error != "":
			return fmt.Errorf("backup %s cannot be used: %s", v.ID, v.Error)
		case len(v.Damaged) > 0:
			return fmt.Errorf("backup %s has lost the content of %s: a save without --quick copies again what the cluster still has", v.ID, some(v.Damaged, Problem.name))
		}
	}
	if last := all[len(all)-1]; !slices.ContainsFunc(all, func(v Verified) bool { return len(v.Unread) == 0 }) {
		return fmt.Errorf("backup %s is undamaged but incomplete: the save could not read %s", last.ID, some(last.Unread, Unread.name))
	}
	return nil
}

// verifier reads each content once, however many chains and backups have it.
type verifier struct {
	dir      dir
	progress func(Progress)
	checked  map[blob]error
}

func (v *verifier) backup(ctx context.Context, id string) Verified {
	m, err := v.dir.readManifest(id)
	if err != nil {
		return Verified{Info: Info{ID: id, Error: api.NullString(err.Error())}}
	}
	out := Verified{Info: m.info(), Damaged: v.contents(ctx, m.Chains)}
	if _, err := v.dir.readState(ctx, m); err != nil {
		out.Error = api.NullString(err.Error())
	}
	return out
}

// contents returns the chains whose content is damaged. The result is void if ctx has ended.
func (v *verifier) contents(ctx context.Context, chains []entry) []Problem {
	var todo []*entry
	for i := range chains {
		if _, known := v.checked[chains[i].blob]; !known && chains[i].SHA256 != "" {
			v.checked[chains[i].blob] = nil
			todo = append(todo, &chains[i])
		}
	}
	count := newCounter(v.progress, "verifying", len(todo), sizeOf(todo))
	var mu sync.Mutex
	_ = each(ctx, max(runtime.GOMAXPROCS(0), 4), todo, func(ctx context.Context, e *entry) error {
		err := check(ctx, v.dir.content(e.SHA256), e.blob, count)
		count.add(1, 0)
		mu.Lock()
		defer mu.Unlock()
		v.checked[e.blob] = err
		return nil
	})
	damaged := []Problem{}
	for _, e := range chains {
		if err := v.checked[e.blob]; err != nil {
			damaged = append(damaged, Problem{e.ID, err.Error()})
		}
	}
	return damaged
}
