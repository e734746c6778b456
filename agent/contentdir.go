package agent

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// contentPath returns the path of the content directory.
func (c Config) contentPath() string {
	return cmp.Or(c.ContentDir, filepath.Join(c.DataDir, contentDir))
}

// checkContentDir returns an error unless the content directory is the one that the node has used,
// with all its parts. With any other, the node would report its copies as lost. It returns the label
// that the directory must get, and changes nothing.
func (a *Agent) checkContentDir(last *lastRun, newRole bool) (datadir.Label, error) {
	data := last.data
	known, err := data.Content()
	if err != nil {
		return datadir.Label{}, err
	}
	dir := a.cfg.contentPath()
	found, err := datadir.ReadLabel(dir)
	if _, damaged := errors.AsType[*datadir.DamageError](err); err != nil && !damaged {
		return datadir.Label{}, err
	}
	// A new node keeps the id: its real data directory may only not be mounted.
	label := datadir.Label{ID: cmp.Or(found.ID, uuid.NewString()), Node: cmp.Or(data.NodeID(), a.cfg.Node)}
	if !data.WasMember() { // it has never had a copy
		return label, nil
	}
	fault, err := contentFault(dir, label.Node, found, known)
	if err != nil || fault == "" {
		return label, err
	}
	// A node without data may begin elsewhere. At the same path, its volume may only not be mounted.
	moved := known.Path != "" && known.Path != dir
	unclaimed := found.ID == "" || found.Node == label.Node
	if unclaimed && (newRole || (moved && last.drained())) {
		return label, nil
	}
	lost := cmp.Or(known.Label.ID, data.Instance())
	if a.cfg.ReplaceContentDir != lost {
		return label, fmt.Errorf("content directory %s %s; node %s does not start, because its copies would count as lost: "+
			"mount its volume, put back what is missing, or correct --content-dir. If that content is lost for good, "+
			"start once with --replace-content-dir %s: the node keeps what is there, and gets the other copies from other nodes",
			dir, fault, label.Node, shell.Word(lost))
	}
	a.log.Warn("replacing the content directory; copies that it does not have count as lost", "dir", dir, "why", "it "+fault)
	label.ID = uuid.NewString() // so that the setting does not cover the next loss
	return label, nil
}

// contentFault says why dir is not the whole content directory of a node, or returns "". known is
// zero if an older build has used the data directory: these write no labels.
func contentFault(dir, node string, found datadir.Label, known datadir.Content) (string, error) {
	labelled := known.Label.ID != ""
	missing, err := filestore.Missing(dir, labelled)
	var fault string
	switch {
	case err != nil:
		return "", err
	case found.ID != "" && found.Node != node:
		fault = "belongs to node " + found.Node
	case found.ID == "" && missing != "":
		fault = "is missing or empty"
	case found.ID == "" && labelled:
		fault = `has no valid file "label", so it may not be the one that this node has used`
	case found != known.Label && labelled:
		fault = "is not the one that this node has used last"
	case missing != "":
		return fmt.Sprintf("lacks %q", missing), nil
	default:
		return "", nil
	}
	if labelled && known.Path != dir {
		fault += " (the content was in " + known.Path + ")"
	}
	return fault, nil
}

// rememberContentDir labels the content directory, and then records the label in the data directory.
func (a *Agent) rememberContentDir(data *datadir.Dir, store *filestore.Store, label datadir.Label) error {
	if err := store.Complete(); err != nil {
		return err
	}
	now := datadir.Content{Label: label, Path: a.cfg.contentPath()}
	if found, err := datadir.ReadLabel(now.Path); err != nil || found != label {
		if err := datadir.WriteLabel(now.Path, label); err != nil {
			return err
		}
	}
	if known, err := data.Content(); err != nil || known == now {
		return err
	}
	return data.SetContent(now)
}
