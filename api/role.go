package api

import "slices"

// Role is what a token allows.
type Role string

// Roles. Each includes the ones before it.
const (
	RoleRead    Role = "read"    // read everything
	RoleOperate Role = "operate" // change chains, contents, moves, nodes and config; report copies
	RoleAdmin   Role = "admin"   // also what can lose data or replaces the state
)

// RoleWorker may sync, look up and watch in one pool. It includes no other role, and
// [RoleOperate] includes it.
const RoleWorker Role = "worker"

// Covers reports whether a role includes another one. An unknown role includes none.
func (r Role) Covers(needed Role) bool {
	order := []Role{RoleRead, RoleOperate, RoleAdmin}
	if needed == RoleWorker {
		return r == RoleWorker || r.Covers(RoleOperate)
	}
	has, needs := slices.Index(order, r), slices.Index(order, needed)
	return needs >= 0 && has >= needs
}
