package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
)

// Pruned is the result of [Prune].
type Pruned struct {
	Dropped  []string `json:"dropped"` // ids, oldest first
	Kept     []string `json:"kept"`
	Contents int      `json:"contents"` // files that no kept backup needs
	Bytes    int64    `json:"bytes"`    // of those files
}

// Prune drops all backups but the newest keep, and the contents that no other needs. If each of
// those is incomplete or lacks a file, it also keeps the newest that is neither. With dryRun it
// changes nothing.
func Prune(ctx context.Context, path string, keep int, dryRun bool) (*Pruned, error) {
	d := dir(path)
	if keep < 1 {
		return nil, fmt.Errorf("cannot keep %d backups: at least 1 must stay", keep)
	}
	if _, err := d.backups(); err != nil { // before a lock file is created in a wrong directory
		return nil, err
	}
	unlock, err := d.lockForWriting()
	if err != nil {
		return nil, err
	}
	defer unlock()
	letReadersIn, err := d.lockOutReaders()
	if err != nil {
		return nil, err
	}
	defer letReadersIn()
	out, needed, err := d.planPrune(keep)
	if err != nil {
		return nil, err
	}
	unneeded, err := d.contentsExcept(needed, out)
	if err != nil || dryRun {
		return out, err
	}
	// The manifests go first, so that none ever refers to a missing file.
	for _, id := range out.Dropped {
		if err := os.Remove(d.manifest(id)); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(syncAll(ctx, d.path(backupsDir)), d.removeLeftovers()); err != nil {
		return nil, err
	}
	if err := each(ctx, 1, unneeded, func(_ context.Context, path string) error { return os.Remove(path) }); err != nil {
		return nil, err
	}
	return out, nil
}

// planPrune decides which backups stay, and returns the contents that they need.
func (d dir) planPrune(keep int) (out *Pruned, needed map[string]bool, err error) {
	ids, err := d.backups()
	if err != nil {
		return nil, nil, err
	}
	out, needed = &Pruned{Dropped: []string{}}, map[string]bool{}
	safe := false // a kept backup is complete and has its files
	for _, id := range slices.Backward(ids) {
		recent := len(out.Kept) < keep
		if !recent && safe {
			out.Dropped = append(out.Dropped, id)
			continue
		}
		m, err := d.readManifest(id)
		if err != nil {
			return nil, nil, fmt.Errorf("nothing was dropped, because it is not known what backup %s needs: %w; remove that file to give the backup up", id, err)
		}
		usable := !safe && d.isUsable(m)
		if !recent && !usable {
			out.Dropped = append(out.Dropped, id)
			continue
		}
		safe = safe || usable
		out.Kept = append(out.Kept, id)
		for _, e := range m.Chains {
			needed[e.SHA256] = true
		}
	}
	slices.Reverse(out.Dropped)
	slices.Reverse(out.Kept)
	return out, needed, nil
}

// isUsable reports whether a backup is complete, and all its files have their sizes.
func (d dir) isUsable(m *manifest) bool {
	return checkSize(d.snapshot(m.ID), m.Snapshot) == nil && !slices.ContainsFunc(m.Chains, func(e entry) bool {
		return e.Unread != "" || e.SHA256 != "" && checkSize(d.content(e.SHA256), e.blob) != nil
	})
}

// contentsExcept returns the paths of the contents that are not needed, and counts them in out.
// Files with other names are not ours.
func (d dir) contentsExcept(needed map[string]bool, out *Pruned) (paths []string, err error) {
	for i := range 256 {
		prefix := fmt.Sprintf("%02x", i)
		all, err := entries(d.path(contentsDir, prefix))
		if err != nil {
			return nil, err
		}
		for _, e := range all {
			sum := e.Name()
			if !isSHA256(sum) || sum[:2] != prefix || needed[sum] {
				continue
			}
			info, err := e.Info()
			if err != nil {
				return nil, err
			}
			paths = append(paths, d.content(sum))
			out.Contents++
			out.Bytes += info.Size()
		}
	}
	return paths, nil
}
