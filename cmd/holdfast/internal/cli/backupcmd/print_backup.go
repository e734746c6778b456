package backupcmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/text/plaintext"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// progressEvery is the least time between two updates of the progress of one step.
const progressEvery = 100 * time.Millisecond

// backupProgress returns a function that shows progress on a terminal. end erases it. Without a
// terminal it shows nothing, so that the log of a job has only results and errors.
func backupProgress(s *kit.Session) (show func(backup.Progress), end func()) {
	line := s.Program.Progress()
	var last time.Time
	var step string
	return func(p backup.Progress) {
		if p.Total == 0 || p.Step == step && time.Since(last) < progressEvery {
			return
		}
		last, step = time.Now(), p.Step
		line.Show(fmt.Sprintf("%s: %d of %d contents, %s of %s",
			p.Step, p.Done, p.Total, kit.FormatBytes(min(p.Bytes, p.TotalBytes)), kit.FormatBytes(p.TotalBytes)))
	}, line.Clear
}

func writeBackup(w io.Writer, b *backup.Info) {
	fmt.Fprintf(w, "backup\t%s of cluster %s, revision %d\n", b.ID, plaintext.Line(b.ClusterName), b.Revision)
	fmt.Fprintf(w, "chains\t%d, of which %d have content: %s\n", b.Chains, b.Contents, kit.FormatBytes(b.Bytes))
	if b.External > 0 {
		fmt.Fprintf(w, "external\tthe data of %s is in external runners and NOT in the backup: save it there\n",
			plural.Of(b.External, "chain"))
	}
	writeUnread(w, b)
}

func writeUnread(w io.Writer, b *backup.Info) {
	for _, u := range b.Unread {
		instead := "has no content for it"
		if u.From != "" {
			instead = "has its content of backup " + string(u.From)
		}
		fmt.Fprintf(w, "not read\t%s: %s; backup %s %s\n", u.Chain, u.Why, b.ID, instead)
	}
}

func writeSaved(w io.Writer, s *backup.Saved) {
	writeBackup(w, &s.Backup)
	if p := s.Pools; p.Total > 0 {
		fmt.Fprintf(w, "pools\t%d, with %d of the chains; what their workers store is NOT in the backup\n", p.Total, p.Chains)
	}
	fmt.Fprintf(w, "copied\t%s, %s\n", plural.Of(int(s.Copied), "content"), kit.FormatBytes(s.CopiedBytes))
	if s.Repaired > 0 {
		fmt.Fprintf(w, "repaired\t%s in the directory; check its disk\n", plural.Of(int(s.Repaired), "damaged file"))
	}
}

func writeBackups(w io.Writer, all []backup.Info) {
	fmt.Fprintln(w, "BACKUP\tAGE\tCLUSTER\tCHAINS\tSIZE\tSTATE")
	for _, b := range all {
		state := "complete"
		switch {
		case b.Error != "":
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\t%s\n", b.ID, b.Error)
			continue
		case len(b.Unread) > 0:
			state = fmt.Sprintf("incomplete: %s not read", plural.Of(len(b.Unread), "chain"))
		case b.External > 0:
			state = fmt.Sprintf("without the data of %s", plural.Of(b.External, "external chain"))
		}
		fmt.Fprintf(w, "%s\t%s\t%s (%.8s)\t%d\t%s\t%s\n", b.ID, kit.FormatCoarse(max(time.Since(b.Time), 0)),
			plaintext.Line(b.ClusterName), b.ClusterID, b.Chains, kit.FormatBytes(b.Bytes), state)
	}
}

func writeVerified(w io.Writer, all []backup.Verified) {
	for _, v := range all {
		switch {
		case v.Error != "":
			fmt.Fprintf(w, "unusable\t%s: %s\n", v.ID, v.Error)
		case len(v.Damaged) == 0:
			fmt.Fprintf(w, "correct\t%s: %s, %s\n", v.ID, plural.Of(v.Chains, "chain"), kit.FormatBytes(v.Bytes))
		}
		for _, p := range v.Damaged {
			fmt.Fprintf(w, "damaged\t%s: chain %s: %s\n", v.ID, p.Chain, p.Why)
		}
		writeUnread(w, &v.Info)
	}
}

// tense returns the label of a line for a dry run or for a change that was made.
func tense(dryRun bool, would, did string) string {
	if dryRun {
		return "would " + would
	}
	return did
}

func writeChange(w io.Writer, dryRun bool, what string, c backup.Change) {
	if len(c.After) > 0 {
		fmt.Fprintf(w, "%s\t%s: %s\n", tense(dryRun, "change", "changed"), what, kit.Changes(c.Before, c.After))
	}
}

func writeRestored(w io.Writer, r *backup.Restored) {
	writeBackup(w, &r.Backup)
	if r.Continued {
		fmt.Fprintf(w, "%s\tan interrupted restore\n", tense(r.DryRun, "continue", "continued"))
	} else {
		fmt.Fprintf(w, "%s\tchains, configuration and history into cluster %s\n", tense(r.DryRun, "restore", "restored"), r.ClusterID)
	}
	if p := r.Pools; p.Total > 0 {
		fmt.Fprintf(w, "pools\t%d, with %d of the chains; workers join again, and get them after one lease\n", p.Total, p.Chains)
	}
	fmt.Fprintf(w, "%s\t%s, %s\n", tense(r.DryRun, "upload", "uploaded"), plural.Of(r.Uploaded, "content"),
		kit.FormatBytes(r.UploadedBytes))
	if r.OneByOne != "" {
		fmt.Fprintf(w, "slower\tsome small contents went one by one: %s\n", plaintext.Line(r.OneByOne))
	}
	if r.Changed > 0 {
		fmt.Fprintf(w, "%s\t%s written or deleted since the restore began\n", tense(r.DryRun, "leave", "left"),
			plural.Of(r.Changed, "chain"))
	}
	writeChange(w, r.DryRun, "settings", r.Replaced)
	for _, key := range slices.Sorted(maps.Keys(r.Settings)) {
		fmt.Fprintf(w, "%s\t%s to %d until the restore is finished\n", tense(r.DryRun, "set", "set"), key, r.Settings[key])
	}
	if nodes := r.Settings["write_copies"]; nodes > 0 {
		fmt.Fprintf(w,
			"few nodes\tsome chains cannot be written with %s: add nodes, or lower their desired or write_copies\n",
			plural.Of(int(nodes), "node"))
	}
	for _, p := range r.Failed {
		fmt.Fprintf(w, "unavailable\t%s: %s\n", p.Chain, p.Why)
	}
}

func writeChainRestored(w io.Writer, r *backup.ChainRestored) {
	fmt.Fprintf(w, "backup\t%s of cluster %s\n", r.Backup.ID, plaintext.Line(r.Backup.ClusterName))
	if r.Backup.ClusterID != r.ClusterID {
		fmt.Fprintf(w, "other cluster\tthe backup is of the cluster with id %s, not of this one\n", r.Backup.ClusterID)
	}
	if r.Owner != "" {
		fmt.Fprintf(w, "%s\tthe ownership of node %s\n", tense(r.DryRun, "end", "ended"), r.Owner)
	}
	label, what := tense(r.DryRun, "restore", "restored"), "no content"
	if r.Created {
		label = tense(r.DryRun, "create", "created")
	}
	if r.SHA256 != "" {
		what = fmt.Sprintf("%s of content, sha256 %.16s", kit.FormatBytes(r.Size), r.SHA256)
	}
	if r.Pool != "" {
		what = "its place in pool " + string(r.Pool)
	}
	fmt.Fprintf(w, "%s\tchain %s with its spec and %s\n", label, r.Chain, what)
	writeChange(w, r.DryRun, "its spec", r.Spec)
	if r.Pinned {
		fmt.Fprintf(w, "%s\tthe chain pinned\n", tense(r.DryRun, "leave", "left"))
	}
	if r.From != "" {
		fmt.Fprintf(w, "older\tthe save could not read the chain, so this is its content of backup %s\n", r.From)
	}
	if r.Kept == "" {
		return
	}
	if r.Erased {
		fmt.Fprintf(w, "%s\tthe replaced content for good: delete_grace is 0s\n",
			tense(r.DryRun, "erase", "erased"))
		return
	}
	fmt.Fprintf(w, "%s\tthe replaced content for delete_grace: see holdfast chain versions %s\n", tense(r.DryRun, "keep", "kept"), r.Chain)
	if !r.DryRun {
		fmt.Fprintf(w, "to undo\tholdfast chain revert %s --to %s\n", r.Chain, r.Kept)
	}
}

func writePruned(w io.Writer, p *backup.Pruned, keep int, dryRun bool) {
	for _, id := range p.Dropped {
		fmt.Fprintf(w, "%s\t%s\n", tense(dryRun, "drop", "dropped"), id)
	}
	fmt.Fprintf(w, "%s\t%s, %s\n", tense(dryRun, "free", "freed"), plural.Of(p.Contents, "content"),
		kit.FormatBytes(p.Bytes))
	fmt.Fprintf(w, "%s\t%s, the oldest is %s\n", tense(dryRun, "keep", "kept"), plural.Of(len(p.Kept), "backup"),
		p.Kept[0])
	if len(p.Kept) > keep {
		fmt.Fprintln(w, "why\tthe newer ones are incomplete or lack files")
	}
}
