package datadir

// removedFile holds the instance that an operator has removed from its cluster. It does not apply to
// the instance that the directory has after a [Dir.Reset].
const removedFile = "removed"

// MarkRemoved records durably that the node was removed from its cluster.
func (d *Dir) MarkRemoved() error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return d.writeLine(removedFile, d.instance)
}

// Removed reports whether MarkRemoved has been called since the last reset.
func (d *Dir) Removed() (bool, error) {
	instance, _, err := readCheckedLine(d.filePath(removedFile))
	return instance == d.instance, err
}
