package datadir

const roleFile = "role"

// Role records what manages the copies of a node.
type Role struct {
	Kind string `json:"kind"`
	ID   string `json:"id"` // random; it changes with Kind
}

// Role returns the stored role, or the zero value.
func (d *Dir) Role() (r Role, err error) {
	_, err = readJSON(d.filePath(roleFile), &r)
	return r, err
}

// SetRole stores the role durably.
func (d *Dir) SetRole(r Role) error {
	return d.writeJSON(roleFile, r)
}
